// How documents are stored. A collection is a key range and exists as long as it has documents or
// indexes.
//
//	mongo/ database 0 collection 0 sortKey(_id)           →   the document in BSON
//	mongo/ database 0 collection 0 0xff i                 →   the index specifications in BSON
//	mongo/ database 0 collection 0 0xff e name 0 hash     →   sortKey(_id): a unique entry; see index.go
//	mongo/ database 0 collection 0 0xff o name 0 row id   →   sortKey(_id): an ordered entry; see entries.go
//	mongo/ database 0 0xff number                         is only ever locked: see catalog.go
//
// Each 0 is a zero byte, and the spaces are not part of the key.

package main

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/kv/client"
)

const (
	keyPrefix = "mongo/"
	// afterAll is greater than the first byte of every sort key and, in UTF-8, of every name.
	afterAll = "\xff"
	// maxIDBytes bounds the sort key of an _id. Keys in the cluster are limited to 8 KiB and must
	// also hold the database and collection names.
	maxIDBytes = 7 << 10
)

// The first byte of a sort key, in MongoDB's type order.
const (
	rankNull = iota + 'a'
	rankNumber
	rankString
	rankDocument
	rankArray
	rankBinary
	rankObjectID
	rankBool
	rankDate
	rankTimestamp
	rankRegex
)

// emptyArrayKey stands for an empty array in a sort, where MongoDB puts it before null.
const emptyArrayKey = string(rune(rankNull - 1))

// sortKey returns bytes that sort the way MongoDB sorts values. 1 and 1.0 have the same key. All
// comparisons use sortKey.
func sortKey(value any) string {
	key := func(rank rune, parts ...string) string { return string(rank) + strings.Join(parts, "") }
	switch v := value.(type) {
	case nil, missing:
		return key(rankNull)
	case int32:
		return sortKey(int64(v))
	case int64:
		// A float can't represent every int64, so the key is the largest float not greater than v,
		// followed by the difference.
		f := float64(v)
		if f >= math.MaxInt64 || int64(f) > v {
			f = math.Nextafter(f, math.Inf(-1))
		}
		return key(rankNumber, orderedFloat(f), orderedInt(v-int64(f)))
	case float64:
		return key(rankNumber, orderedFloat(v), orderedInt(0))
	case string:
		return key(rankString, terminated(v))
	case bson.D:
		var parts []string
		for _, e := range v {
			// MongoDB compares two fields by type, then by name, then by value.
			valueKey := sortKey(e.Value)
			rank, content := valueKey[:1], valueKey[1:]
			parts = append(parts, rank, terminated(e.Key), content)
		}
		// The trailing zero is less than every rank, so a document sorts before one with extra
		// fields.
		return key(rankDocument, append(parts, "\x00")...)
	case bson.A:
		var parts []string
		for _, element := range v {
			parts = append(parts, sortKey(element))
		}
		return key(rankArray, append(parts, "\x00")...)
	case bson.Binary:
		return key(rankBinary, orderedInt(int64(len(v.Data))), string([]byte{v.Subtype}), string(v.Data))
	case bson.ObjectID:
		return key(rankObjectID, string(v[:]))
	case bool:
		return key(rankBool, fmt.Sprint(v)) // "false" sorts before "true"
	case bson.DateTime:
		return key(rankDate, orderedInt(int64(v)))
	case bson.Timestamp:
		return key(rankTimestamp, orderedInt(int64(v.T)), orderedInt(int64(v.I)))
	case bson.Regex:
		options := slices.Sorted(slices.Values([]rune(v.Options))) // as they are stored
		return key(rankRegex, terminated(v.Pattern), terminated(string(options)))
	}
	panic(fmt.Sprintf("checkDocument let a %T through", value))
}

func sortKeys(values bson.A) []string {
	keys := make([]string, len(values))
	for i, value := range values {
		keys[i] = sortKey(value)
	}
	return keys
}

// orderedInt returns 8 bytes that sort in numeric order. It flips the sign bit so that negative
// numbers come first.
func orderedInt(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n)^1<<63)) }

// orderedFloat returns 8 bytes that sort in numeric order, with NaN first. It relies on IEEE 754:
// the bits of a non-negative float, read as an integer, increase with its value.
func orderedFloat(f float64) string {
	bits := int64(math.Float64bits(math.Abs(f)))
	switch {
	case math.IsNaN(f):
		return orderedInt(math.MinInt64)
	case f < 0:
		return orderedInt(-bits)
	}
	return orderedInt(bits)
}

// terminated appends two zero bytes to s so that it sorts before every longer string that begins
// with s, regardless of what follows in the key. A zero byte within s becomes 0x00 0x01.
func terminated(s string) string { return strings.ReplaceAll(s, "\x00", "\x00\x01") + "\x00\x00" }

// collection is the key prefix of a collection's documents.
type collection string

func (c collection) key(id any) []byte { return []byte(string(c) + sortKey(id)) }

func (c collection) indexesKey() []byte { return []byte(string(c) + afterAll + "i") }

// entryPrefix returns the key prefix of the unique entries in the named index.
func (c collection) entryPrefix(name string) string {
	return string(c) + afterAll + "e" + name + "\x00"
}

// entryKeys returns the span of the unique entries in the named index. A hash may begin with any
// byte, so the span ends after the name instead.
func (c collection) entryKeys(name string) span {
	prefix := c.entryPrefix(name)
	return span{prefix, prefix[:len(prefix)-1] + "\x01"}
}

// allOrderedPrefix returns the key prefix of the ordered entries in all indexes. They are a
// collection's last keys.
func (c collection) allOrderedPrefix() string { return string(c) + afterAll + "o" }

// orderedPrefix returns the key prefix of the ordered entries in the named index.
func (c collection) orderedPrefix(name string) string { return c.allOrderedPrefix() + name + "\x00" }

// namespace returns "database.collection".
func (c collection) namespace() string {
	names := string(c[len(keyPrefix) : len(c)-1]) // without the trailing zero byte
	return strings.Replace(names, "\x00", ".", 1)
}

// idOf returns the _id of a stored document, which is its first field.
func idOf(doc bson.D) any { return doc[0].Value }

// encode returns the key and value of a document whose first field is _id.
func (c collection) encode(doc bson.D) (client.Pair, error) {
	switch idOf(doc).(type) {
	case bson.A, bson.Regex:
		return client.Pair{}, invalidIDField.errorf("_id can't be an array or a regular expression")
	}
	key := c.key(idOf(doc))
	value, err := bson.Marshal(doc)
	switch {
	case err != nil:
		return client.Pair{}, invalidBSON.errorf("%v", err)
	case len(value) > maxDocumentBytes || len(key)-len(c) > maxIDBytes:
		return client.Pair{}, objectTooLarge.errorf("the document exceeds %d bytes, or its _id exceeds %d",
			maxDocumentBytes, maxIDBytes)
	}
	return client.Pair{Key: key, Value: value}, checkDocument(value, maxDepth)
}

// names returns the names that follow prefix in the keys, such as all databases or the collections
// in one database. It reads only the first key for each name.
func (r *request) names(prefix string) (names []string, _ error) {
	keys := client.ScanOptions{Start: []byte(prefix), End: []byte(prefix + afterAll), KeyOnly: true}
	for {
		pairs, err := r.txn.Scan(r.ctx, keys, 1)
		if err != nil {
			return nil, err
		}
		if len(pairs) == 0 {
			return names, nil
		}
		name, _, _ := strings.Cut(string(pairs[0].Key[len(prefix):]), "\x00")
		names = append(names, name)
		keys.Start = []byte(prefix + name + "\x01") // skip all keys with this name
	}
}
