// How documents are stored. A collection is a key range and exists as long as it has documents or
// indexes.
//
//	mongo/ database 0 collection 0 sortKey(_id)            →   the document in BSON
//	mongo/ database 0 collection 0 0xff i                  →   a BSON record for each index: see catalog.go
//	mongo/ database 0 collection 0 0xff e index 0 hash     →   sortKey(_id): a unique entry; see index.go
//	mongo/ database 0 collection 0 0xff o index 0 row id   →   sortKey(_id): an ordered entry; see entries.go
//	mongo/ database 0 collection 0 0xff r number           →   a mark: that guard is registered; see guard.go
//
// Each 0 is a zero byte, and the spaces are not part of the key. Package front stores the layout's
// version.

package main

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"tinykv/examples/internal/front"
)

const (
	// layoutVersion must increase with each change that an earlier front would get wrong.
	layoutVersion = 2
	keyPrefix     = "mongo/"
	// afterAll is greater than the first byte of every sort key and, in UTF-8, of every name.
	afterAll = "\xff"
	// maxIDBytes bounds the sort key of an _id. Keys in the cluster are limited to 8 KiB and must
	// also hold the database and collection names.
	maxIDBytes = 7 << 10
)

// The tags that follow a collection's prefix. Guards and gates are only ever locked.
const (
	uniqueTag       = afterAll + "e"
	guardTag        = afterAll + "g"
	gateTag         = afterAll + "h"
	indexesTag      = afterAll + "i"
	orderedTag      = afterAll + "o"
	registrationTag = afterAll + "r"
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
	case bson.Undefined:
		return emptyArrayKey
	case int32:
		return sortKey(int64(v))
	case int64:
		// A float can't represent every int64, so the key is the largest float not greater than v,
		// followed by the difference.
		f := float64(v)
		if f >= math.MaxInt64 || int64(f) > v {
			f = math.Nextafter(f, math.Inf(-1))
		}
		return key(rankNumber, front.OrderedFloat(f), front.OrderedInt(v-int64(f)))
	case float64:
		return key(rankNumber, front.OrderedFloat(v), front.OrderedInt(0))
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
		return key(rankArray, append(sortKeys(v), "\x00")...)
	case bson.Binary:
		return key(rankBinary, front.OrderedInt(int64(len(v.Data))), string([]byte{v.Subtype}), string(v.Data))
	case bson.ObjectID:
		return key(rankObjectID, string(v[:]))
	case bool:
		return key(rankBool, fmt.Sprint(v)) // "false" sorts before "true"
	case bson.DateTime:
		return key(rankDate, front.OrderedInt(int64(v)))
	case bson.Timestamp:
		return key(rankTimestamp, front.OrderedInt(int64(v.T)), front.OrderedInt(int64(v.I)))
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

// terminated appends two zero bytes to s so that it sorts before every longer string that begins
// with s, regardless of what follows in the key. A zero byte within s becomes 0x00 0x01.
func terminated(s string) string { return strings.ReplaceAll(s, "\x00", "\x00\x01") + "\x00\x00" }

// collection is the key prefix of a collection's documents.
type collection string

func (c collection) key(id any) string { return string(c) + sortKey(id) }

func (c collection) indexesKey() string { return string(c) + indexesTag }

func (c collection) numberedKey(tag string, n uint32) string { return fmt.Sprint(string(c), tag, n) }

// orderedPrefix returns the key prefix of the ordered entries in the index with the given id.
func (c collection) orderedPrefix(id string) string { return string(c) + orderedTag + id + "\x00" }

// namespace returns "database.collection".
func (c collection) namespace() string {
	names := string(c[len(keyPrefix) : len(c)-1]) // without the trailing zero byte
	return strings.Replace(names, "\x00", ".", 1)
}

// idOf returns the _id of a stored document, which is its first field.
func idOf(doc bson.D) any { return doc[0].Value }

// encode returns the stored form of a document whose first field is _id.
func encode(doc bson.D) ([]byte, error) {
	value, err := bson.Marshal(doc)
	switch {
	case is[bson.A](idOf(doc)) || is[bson.Regex](idOf(doc)):
		return nil, invalidIDField.errorf("_id can't be an array or a regular expression")
	case err != nil:
		return nil, invalidBSON.errorf("%v", err)
	case len(value) > maxDocumentBytes || len(sortKey(idOf(doc))) > maxIDBytes:
		return nil, objectTooLarge.errorf("the document exceeds %d bytes, or its _id exceeds %d",
			maxDocumentBytes, maxIDBytes)
	}
	return value, checkDocument(value, maxDepth)
}

// names returns the names that follow prefix in the keys, such as all databases or the collections
// in one database. It reads only the first key for each name.
func (r *request) names(prefix string) (names []string) {
	for rest := startingWith(prefix); ; {
		keys := r.keys(rest, 1)
		if len(keys) == 0 {
			return names
		}
		name, _, _ := strings.Cut(keys[0][len(prefix):], "\x00")
		names = append(names, name)
		rest.start = prefix + name + "\x01" // skip all keys with this name
	}
}

// collections returns the collections that have any keys in the databases.
func (r *request) collections(databases ...string) (collections []collection) {
	for _, db := range databases {
		prefix := keyPrefix + db + "\x00"
		for _, name := range r.names(prefix) {
			collections = append(collections, collection(prefix+name+"\x00"))
		}
	}
	return collections
}

// exists reports whether a collection has documents or indexes. Dropped entries may linger.
func (r *request) exists(c collection) bool {
	return len(r.keys(startingWith(string(c)), 1)) > 0 || r.get(c.indexesKey())[0] != nil
}
