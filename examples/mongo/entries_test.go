// Tests for ordered entries: they never change a result.

package main

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"tinykv/examples/internal/testcluster"
	"tinykv/kv/client"
)

// indexedValue returns a value for a field that has an index. Many documents share each value, and
// some values differ only after a row has been truncated.
func (g generator) indexedValue() any {
	switch g.IntN(8) {
	case 0:
		return strings.Repeat("a", maxRowBytes-pick(g, 0, 3, 4, 20)) + pick(g, "", "a", "b")
	case 1:
		return g.value(2)
	case 2:
		return int32(g.IntN(100))
	case 3:
		return pick[any](g, "ab", "aB", "abc", "b\nab", "a\n", "aé", "a\x00", g.prefixRegex())
	}
	return int32(g.IntN(2))
}

// prefixRegex returns a regular expression that begins with a literal prefix, or seems to.
func (g generator) prefixRegex() bson.Regex {
	return bson.Regex{
		Pattern: pick(g, "^a", "^ab", "^ab?", "^ab|c", `^a\v`, "^aé", `^a\x00`, "^a"+strings.Repeat("a", maxRowBytes)),
		Options: pick(g, "", "", "i", "m"),
	}
}

// indexedDocument returns a document whose fields may be arrays, except for c.
func (g generator) indexedDocument(id int) bson.D {
	doc := document("_id", id, "c", g.IntN(1+g.IntN(50)))
	for _, name := range []string{"a", "b"} {
		var large bson.A // two such arrays give a compound index more than maxRows
		for i := range 40 {
			large = append(large, i)
		}
		switch kind := g.IntN(20); {
		case id%100 == 7:
			doc = withField(doc, name, large)
		case kind < 3:
			doc = withField(doc, name, g.list(0, g.indexedValue))
		case kind < 19:
			doc = withField(doc, name, g.indexedValue())
		}
	}
	return doc
}

// indexedCommand returns a command that an index is likely to serve.
func (g generator) indexedCommand(size int) bson.D {
	path := func() string { return pick(g, "a", "a", "b", "c", "c", "a.b") }
	bound := func() string { return pick(g, "$gt", "$gte", "$lt", "$lte") }
	clause := func() any {
		return pick(g,
			document(path(), g.prefixRegex()),
			document(path(), document("$all", g.list(1, g.indexedValue))),
			document(path(), g.indexedValue()),
			document(path(), g.indexedValue()),
			document(path(), document("$in", g.list(0, g.indexedValue))),
			document(path(), document(bound(), g.indexedValue())),
			document(path(), document("$gte", g.indexedValue(), "$lt", g.indexedValue())),
			document("_id", document(bound(), g.IntN(size))),
			g.filter(1))
	}
	var clauses bson.A
	for range pick(g, 0, 1, 1, 1, 2, 2) {
		clauses = append(clauses, pick[any](g, clause(), clause(), document("$or", g.list(1, clause))))
	}
	filter := bson.D{}
	if len(clauses) > 0 {
		filter = document("$and", clauses)
	}
	byPath := document(path(), pick(g, 1, -1))
	order := pick(g, bson.D{}, document("_id", -1), byPath, byPath,
		slices.Concat(byPath, document(pick(g, "_id", "c"), pick(g, 1, -1))))
	change := pick(g, g.update(), document("$set", document(pick(g, "a", "b"), g.indexedValue())))
	// An index may spare a sort the document that would make it fail for having two arrays.
	if strings.Contains(asJSON(change), `"c`) {
		change = document("$inc", document("c", 1))
	}
	switch g.IntN(16) {
	case 0:
		return document("insert", "c", "documents", bson.A{g.indexedDocument(g.IntN(2 * size))})
	case 1:
		few := document("$and", bson.A{filter, document("c", 2+g.IntN(40))})
		return document("update", "c", "updates", bson.A{document("q", few, "u", change, "multi", true)})
	case 2:
		return document("delete", "c", "deletes", bson.A{document("q", filter, "limit", 1)})
	case 3:
		return document("findAndModify", "c", "query", filter, "sort", order, "update", change)
	case 4:
		return document("count", "c", "query", filter)
	}
	return document("find", "c", "filter", filter, "sort", order, "projection", document("_id", 1),
		"skip", pick(g, 0, 0, 5), "limit", pick(g, 0, 1, 3, 30, 300), "batchSize", pick(g, 280, 10_000))
}

// run passes a command to the front, and returns the reply. It reads a cursor to its end.
func run(t *testing.T, s *server, db string, command bson.D) bson.D {
	raw, err := bson.Marshal(withField(command, "$db", db))
	require.NoError(t, err)
	command, _, err = cutDocument(raw)
	require.NoError(t, err)
	reply := s.handle(t.Context(), command)
	cursor, hasCursor := field(reply, "cursor").(bson.D)
	if !hasCursor {
		return reply
	}
	docs := cursor[0].Value.(bson.A)
	if id := field(cursor, "id"); id != int64(0) {
		more := run(t, s, db, document("getMore", id, "collection", "c"))
		docs = append(docs, field(more, "docs").(bson.A)...)
	}
	return document("docs", docs, "ok", 1.0)
}

// mustRun is like run, on the database "test", for a command that must succeed completely.
func mustRun(t *testing.T, s *server, command bson.D) bson.D {
	reply := run(t, s, "test", command)
	require.Equal(t, 1.0, field(reply, "ok"), "%v", reply)
	require.Equal(t, missing{}, field(reply, "writeErrors"))
	return reply
}

// The large collection has more entries for many queries than their first tries read.
func TestGeneratedCommandsGetTheSameResultsWithIndexes(t *testing.T) {
	for size, commands := range map[int]int{30: *commandCount / 2, 1500: *commandCount / 4} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			s := newServer(testcluster.Start(t, 1).Client)
			g := generator{rand.New(rand.NewPCG(*seed, uint64(size)))}
			compare := func(command bson.D) {
				want := strings.ReplaceAll(asJSON(run(t, s, "plain", command)), "plain.c", "test.c")
				require.Equal(t, want, asJSON(run(t, s, "test", command)),
					"%s\nreplay: go test ./mongo -run '%s$' -commands %d -seed %d",
					asJSON(command), t.Name(), *commandCount, *seed)
			}
			var docs bson.A
			for id := range size {
				docs = append(docs, g.indexedDocument(id))
			}
			mustRun(t, s, plainIndex("ab", document("a", 1, "b", -1)))
			mustRun(t, s, plainIndex("c", document("c", 1, "_id", 1)))
			compare(document("insert", "c", "documents", docs))
			mustRun(t, s, plainIndex("a", document("a", -1), "sparse", true))
			mustRun(t, s, plainIndex("bc", document("b", 1, "c", 1), "partialFilterExpression", document("c", 1)))
			mustRun(t, s, plainIndex("a.b", document("a.b", 1, "a.0", 1)))
			for range commands {
				compare(g.indexedCommand(size))
			}
			compare(document("find", "c"))
			compare(document("delete", "c", "deletes", bson.A{document("q", bson.D{}, "limit", 0)}))
			assert.Zero(t, countKeys(t, s, orderedEntries), "entries without a document")
		})
	}
}

const (
	testCollection = collection("mongo/test\x00c\x00")
	orderedEntries = string(testCollection) + orderedTag
)

func countKeys(t *testing.T, s *server, prefix string) (n int) {
	txn, err := s.client.Begin(t.Context())
	require.NoError(t, err)
	defer txn.Rollback()
	for _, err := range txn.All(t.Context(), startingWith(prefix).options(ascending)) {
		require.NoError(t, err)
		n++
	}
	return n
}

func insertOf(fields ...any) bson.D {
	return document("insert", "c", "documents", bson.A{document(fields...)})
}

func countWhere(t *testing.T, s *server, fields ...any) any {
	return field(mustRun(t, s, document("count", "c", "query", document(fields...))), "n")
}

func TestClientCannotClaimThatAnIndexIsBuilt(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	mustRun(t, s, insertOf("team", "red"))
	assertError(t, run(t, s, "test", plainIndex("x", document("team", 1), "next", "")), notImplemented)
	assert.Equal(t, 1, countWhere(t, s, "team", "red"))
}

// Each entry holds the id twice, so those of eight documents exceed the size of a transaction.
func TestIndexThatExceedsATransactionIsBuiltInParts(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	var tags bson.A
	for i := range maxRows {
		tags = append(tags, i)
	}
	for i := range 8 {
		mustRun(t, s, insertOf("_id", fmt.Sprintf("%7000d", i), "tags", tags))
	}
	mustRun(t, s, plainIndex("x", document("tags", 1)))
	assert.Equal(t, 8*(maxRows+1), countKeys(t, s, orderedEntries), "each has a multikey row too")
	mustRun(t, s, insertOf("tags", 5))
	assert.Equal(t, 9, countWhere(t, s, "tags", 5))
}

// The document is small, but the keys of all its entries would take over 400 MB.
func TestWriteStopsComputingEntriesWhenItsTransactionIsFull(t *testing.T) {
	txn, err := testcluster.Start(t, 1).Client.Begin(t.Context())
	require.NoError(t, err)
	defer txn.Rollback()
	var tags bson.A
	for i := range int32(maxRows) {
		tags = append(tags, i)
	}
	var indexes []index
	for i := range maxIndexes {
		indexes = append(indexes, index{id: fmt.Sprint(i), key: document("tags", 1)})
	}
	doc := document("_id", strings.Repeat("i", 7000), "tags", tags)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r := &request{arguments: &arguments{}, txn: txn}
	r.reorder(testCollection, indexes, revision{changed: doc})
	runtime.ReadMemStats(&after)
	require.ErrorIs(t, r.err, client.ErrTxnTooLarge)
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(600<<20))
}

func TestEntryWithTheLongestNamesIDAndValueFitsInAKey(t *testing.T) {
	name, value := strings.Repeat("n", 255), strings.Repeat("v", 10_000)
	c := connect(t, startFront(t, testcluster.Start(t, 1))).Database(name).Collection(name)
	create := withField(plainIndex(name, document("a", 1)), "createIndexes", name)
	require.NoError(t, c.Database().RunCommand(t.Context(), create).Err())
	id := strings.Repeat("i", maxIDBytes-len(sortKey("")))
	_, err := c.InsertOne(t.Context(), document("_id", id, "a", value))
	require.NoError(t, err)
	assert.NoError(t, c.FindOne(t.Context(), document("a", value, "_id", document("$lt", id+value))).Err())
	assert.ErrorIs(t, c.FindOne(t.Context(), document("a", value+"v")).Err(), mongo.ErrNoDocuments)
}

func TestDropRemovesMoreEntriesThanOneBatch(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	var tags bson.A
	for i := range maxRows {
		tags = append(tags, i)
	}
	for _, command := range []bson.D{
		document("dropIndexes", "c", "index", "x"), document("drop", "c"), document("dropDatabase", 1),
	} {
		mustRun(t, s, plainIndex("x", document("tags", 1)))
		for countKeys(t, s, orderedEntries) <= 2*batchSize {
			mustRun(t, s, insertOf("tags", tags))
		}
		mustRun(t, s, command)
		assert.Zero(t, countKeys(t, s, orderedEntries), "%v", command)
	}
}

func TestDropOfOneIndexKeepsTheEntriesOfAnother(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	mustRun(t, s, insertOf("email", "a", "team", "red"))
	mustRun(t, s, uniqueIndex(byEmail))
	mustRun(t, s, plainIndex("team", document("team", 1)))
	mustRun(t, s, document("dropIndexes", "c", "index", "x"))
	assert.Equal(t, 1, countKeys(t, s, orderedEntries))
	assert.Equal(t, 1, countWhere(t, s, "team", "red"))
}

// Documents at an end of the index match, but document 50 comes before them in the sort.
func TestSortLooksBeyondTheEntriesAtEitherEnd(t *testing.T) {
	long := strings.Repeat("a", maxRowBytes)
	for name, sort := range map[string]struct {
		usual, winner string
		direction     int
		filter        bson.D
	}{
		"truncated values": {long + "b", long + "a", 1, bson.D{}},
		"ties":             {"a", "a", -1, document("n", document("$gte", 50))},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(testcluster.Start(t, 1).Client)
			mustRun(t, s, plainIndex("x", document("a", 1)))
			var docs bson.A
			for id := range 100 {
				docs = append(docs, document("_id", id, "n", id, "a", sort.usual))
			}
			docs[50] = document("_id", 50, "n", 50, "a", sort.winner)
			mustRun(t, s, document("insert", "c", "documents", docs))
			reply := mustRun(t, s, document("find", "c", "filter", sort.filter, "sort", document("a", sort.direction),
				"limit", 1, "projection", document("_id", 1)))
			assert.Equal(t, bson.A{document("_id", int32(50))}, field(reply, "docs"))
		})
	}
}

// withField returns a copy of doc with the named field set to value. A new field comes last.
func withField(doc bson.D, name string, value any) bson.D {
	i := findField(doc, name)
	if i < 0 {
		return slices.Concat(doc, document(name, value))
	}
	return slices.Concat(doc[:i], document(name, value), doc[i+1:])
}
