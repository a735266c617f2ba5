// Fuzz targets for the input that the front parses itself.

package main

import (
	"bytes"
	"math"
	"math/big"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/wiremessage"
)

// parseMessage and abortRejected must not panic on any message body. Every accepted command must
// have a sort key (sortKey panics on an unknown type).
func FuzzMessage(f *testing.F) {
	g := generator{rand.New(rand.NewPCG(1, 1))}
	for range 20 {
		// In OP_MSG, requests and replies have the same format.
		message := encodeReply(opMsg, 0, g.command())
		f.Add(message[headerBytes:], false)
	}
	// This command belongs to a transaction and has an unsupported type.
	f.Add(encodeReply(opMsg, 0, startWithInsert("session", bson.MinKey{}))[headerBytes:], false)
	// An OP_MSG whose only section is an array "d" holding one empty document.
	f.Add([]byte("\x00\x00\x00\x00\x01\x0b\x00\x00\x00d\x00\x05\x00\x00\x00\x00"), false)
	// An OP_QUERY on "admin.$cmd" with an empty command. The last argument to Add selects OP_QUERY.
	f.Add([]byte("\x00\x00\x00\x00admin.$cmd\x00\x00\x00\x00\x00\x01\x00\x00\x00\x05\x00\x00\x00\x00"), true)
	f.Fuzz(func(t *testing.T, body []byte, query bool) {
		if len(body) >= 4 { // parseMessage expects the four flag bytes
			opcode := wiremessage.OpCode(opMsg)
			if query {
				opcode = opQuery
			}
			if command, err := parseMessage(opcode, body); err == nil {
				sortKey(command)
			} else {
				newServer(nil).abortRejected(t.Context(), findCommand(opcode, body))
			}
		}
	})
}

// FuzzRepeatedElements is like FuzzMessage, but for a document that holds many copies of the same
// elements. Together with a small stack, this lets a few bytes overflow the stack if they get past
// the nesting limit.
func FuzzRepeatedElements(f *testing.F) {
	const (
		stackBytes       = 4 << 20
		maxElementsBytes = 32
		manyCopies       = 20_000
	)
	defer debug.SetMaxStack(debug.SetMaxStack(stackBytes))
	for _, value := range []any{
		nil,
		"text",
		bson.A{nil},
		document("", nil),
		bson.Regex{Pattern: "a"},
		bson.Binary{Data: []byte("\x00\x00\x00\x00\xffk\x00")},
	} {
		doc, err := bson.Marshal(document("", value))
		require.NoError(f, err)
		f.Add(doc[4:len(doc)-1], uint16(1)) // without the length and the terminating zero
	}
	f.Add([]byte(elementInOldBinary), uint16(1))
	f.Add([]byte(unterminatedDocument), uint16(manyCopies))
	f.Fuzz(func(t *testing.T, elements []byte, copies uint16) {
		if len(elements) > maxElementsBytes {
			return
		}
		if doc, _, err := cutDocument(rawDocument(bytes.Repeat(elements, int(copies)))); err == nil {
			sortKey(doc)
		}
	})
}

// For any valid document, filter and update, nothing panics, a matching document is within the
// filter's id range, and the update changes neither the _id nor its input.
func FuzzFilterAndUpdate(f *testing.F) {
	g := generator{rand.New(rand.NewPCG(1, 1))}
	raw := func(doc bson.D) []byte {
		b, _ := bson.Marshal(doc)
		return b
	}
	for range 50 {
		f.Add(raw(withID(g.document(2), g.id())), raw(g.filter(2)), raw(g.update()))
	}
	f.Fuzz(func(t *testing.T, rawDoc, rawFilter, rawUpdate []byte) {
		doc, _, _ := cutDocument(rawDoc)
		filterSpec, _, _ := cutDocument(rawFilter)
		updateSpec, _, _ := cutDocument(rawUpdate)
		doc = withID(doc, int32(1))
		var args arguments
		filter, update := args.filter(filterSpec), args.update(updateSpec)
		if _, err := encode(doc); err != nil || args.err != nil {
			return
		}
		id, before := sortKey(idOf(doc)), sortKey(doc)
		if filter.matches(doc) {
			require.True(t, filter.start <= id && id < filter.end, "a matching document is in the range that is read")
		}
		_, _ = update.upsert(filter)
		if updated, _, err := update.apply(doc, false); err == nil {
			require.Equal(t, id, sortKey(idOf(updated)))
		}
		require.Equal(t, before, sortKey(doc), "the old document is unchanged")
	})
}

// The sort keys of an int64 and a float64 must have the same order as the exact numbers. The seeds
// are integers that would round to the other number if converted to float64.
func FuzzNumbersOfBothTypesAreOrdered(f *testing.F) {
	f.Add(int64(1<<53+1), float64(1<<53))
	f.Add(int64(math.MaxInt64), float64(1<<63))
	f.Add(int64(math.MinInt64+1), float64(math.MinInt64))
	f.Fuzz(func(t *testing.T, n int64, x float64) {
		if !math.IsNaN(x) {
			exact := new(big.Float).SetInt64(n).Cmp(big.NewFloat(x))
			require.Equal(t, exact, strings.Compare(sortKey(n), sortKey(x)))
		}
	})
}
