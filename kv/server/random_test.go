// Random requests: whatever a client sends, it gets a response of the right type, and the store
// keeps running.

package server

import (
	"context"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tinykv/internal/prerequisite"
)

func TestRandomRequestsAreAnswered(t *testing.T) {
	for seed := range prerequisite.Size[uint64](2, 10) {
		storage, _ := newEngineStorage(t)
		server := New(storage, Options{Timestamp: func(context.Context) (uint64, error) { return 15, nil }})
		server.lockWaits.holder = time.Microsecond // pessimistic lock waits end immediately
		random := rand.New(rand.NewPCG(seed, 0))
		commands := (&batchRequest{}).ProtoReflect().Descriptor().Oneofs().ByName("cmd").Fields()
		for range 1000 {
			req := &batchRequest{}
			command := commands.Get(random.IntN(commands.Len()))
			fill(random, req.ProtoReflect().Mutable(command).Message())
			resp, memory := server.dispatch(t.Context(), commandOf(req))
			memory.release()
			if commit := req.GetCommit(); commit != nil && resp.GetCmd() == nil {
				// The response was withheld from TiKV's client. Our client must get one.
				commit.Context = ourClient()
				resp, _ = server.dispatch(t.Context(), commandOf(req))
			}
			field := responseFields.ByNumber(command.Number())
			require.True(t, resp.ProtoReflect().Has(field),
				"seed %d: the response to %s is %s", seed, prototext.Format(req), prototext.Format(resp))
		}
	}
}

// fill sets most fields of a message to random values. Some of the values are invalid.
func fill(random *rand.Rand, m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch {
		case random.IntN(5) == 0: // the field stays unset
		case field.Name() == "delay_time" || field.Name() == "max_execution_duration_ms": // no timers
		case field.IsList():
			for range random.IntN(3) {
				list := m.Mutable(field).List()
				if field.Message() != nil {
					fill(random, list.AppendMutable().Message())
				} else {
					list.Append(randomValue(random, field))
				}
			}
		case field.Message() != nil:
			fill(random, m.Mutable(field).Message())
		default:
			m.Set(field, randomValue(random, field))
		}
	}
}

// oneOf returns one of the choices at random.
func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// randomValue returns a value for a non-message field. There are only a few distinct values, so
// that requests often share keys and timestamps.
func randomValue(random *rand.Rand, field protoreflect.FieldDescriptor) protoreflect.Value {
	number := oneOf[uint64](random, 0, 10, 11, 20, 21, 30, math.MaxUint64)
	if random.IntN(20) == 0 {
		// Rare values. As a timestamp, 5<<18 is 5 milliseconds.
		number = oneOf[uint64](random, 1, 5<<18, math.MaxInt64, math.MaxInt64+1)
	}
	text := oneOf(random, "a", "a", "b", "c", "", strings.Repeat("long", 100))
	switch field.Kind() {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(random.IntN(2) == 0)
	case protoreflect.EnumKind:
		limit := 1 + random.IntN(8) // a random limit makes low numbers more likely
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(random.IntN(limit)))
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(number))
	case protoreflect.Int32Kind:
		return protoreflect.ValueOfInt32(int32(number))
	case protoreflect.Int64Kind:
		return protoreflect.ValueOfInt64(int64(number))
	case protoreflect.StringKind: // column family names
		return protoreflect.ValueOfString(oneOf(random, "", "default", "lock", "nosuch"))
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(text))
	}
	return protoreflect.ValueOfUint64(number)
}
