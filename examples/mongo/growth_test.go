// Small requests must not cause large amounts of work.

package main

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"tinykv/examples/internal/testcluster"
	"tinykv/kv/client"
	"tinykv/proto/kvrpcpb"
)

func TestLongListCostsNoMorePerDocumentThanAShortOne(t *testing.T) {
	allocations := func(length int) float64 {
		var list bson.A
		for i := range length {
			list = append(list, fmt.Sprint("id", i))
		}
		var args arguments
		f := args.filter(document("a", document("$in", list)))
		require.NoError(t, args.err)
		doc := document("a", "other")
		return testing.AllocsPerRun(10, func() { f.matches(doc) })
	}
	assert.Equal(t, allocations(2), allocations(2000))
}

func TestUpdateMayNotPadManyArrays(t *testing.T) {
	var doc, changes bson.D
	for i := range 200 {
		doc = append(doc, bson.E{Key: fmt.Sprint("a", i), Value: bson.A{}})
		changes = append(changes, bson.E{Key: fmt.Sprintf("a%d.1499999", i), Value: "last"})
	}
	var args arguments
	u := args.update(document("$set", changes))
	require.NoError(t, args.err)
	const inserts = false
	_, _, err := u.apply(doc, inserts)
	assert.ErrorContains(t, err, "adds more than 1500000 nulls")
}

// counted is a collection in a front that counts the pairs that it reads from the cluster.
type counted struct {
	*mongo.Collection
	pairs *atomic.Int64
}

// countedSize is the number of documents in a counted collection.
const countedSize = 6000

// newCounted returns a collection with a unique index on email and several other indexes.
func newCounted(t *testing.T) counted {
	var pairs atomic.Int64
	count := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		res, err := rpc.Send(ctx)
		if read, hasPairs := res.(interface{ GetPairs() []*kvrpcpb.KvPair }); hasPairs {
			pairs.Add(int64(len(read.GetPairs())))
		}
		return res, err
	}
	cluster := testcluster.Start(t, 1)
	counting, err := client.New(client.Options{Scheduler: []string{cluster.SchedulerAddr()}, Interceptor: count})
	require.NoError(t, err)
	t.Cleanup(func() { counting.Close() })
	cluster.Client = counting
	c := connect(t, startFront(t, cluster)).Database("db").Collection("c")
	for _, command := range []bson.D{
		uniqueIndex(byEmail),
		plainIndex("half", document("half", 1)),
		plainIndex("tags", document("tags", 1)),
		plainIndex("score", document("score", -1)),
		plainIndex("team", document("team", 1, "score", 1)),
	} {
		require.NoError(t, c.Database().RunCommand(t.Context(), command).Err())
	}
	var docs []bson.D
	for i := range countedSize {
		docs = append(docs, document("_id", i, "email", fmt.Sprint("user", i), "half", 2*i/countedSize,
			"tags", bson.A{i, -i}, "score", i, "team", i/10))
	}
	_, err = c.InsertMany(t.Context(), docs)
	require.NoError(t, err)
	return counted{c, &pairs}
}

// find returns the number of documents that a find command with the given fields returns, and the
// number of pairs that it reads.
func (c counted) find(t *testing.T, fields ...any) (docs, pairs int) {
	// A read that meets the insert's locks is repeated, so only the second run counts.
	for range 2 {
		c.pairs.Store(0)
		cursor, err := c.Database().RunCommandCursor(t.Context(), document(append([]any{"find", "c"}, fields...)...))
		require.NoError(t, err)
		var found []bson.Raw
		require.NoError(t, cursor.All(t.Context(), &found))
		docs = len(found)
	}
	return docs, int(c.pairs.Load())
}

func TestQueryReadsPairsInProportionToItsResult(t *testing.T) {
	c := newCounted(t)
	in := func(values ...any) bson.D { return document("$in", bson.A(values)) }
	where := func(pairs ...any) []any { return []any{"filter", document(pairs...)} }
	either := func(clauses ...any) []any { return where("$or", bson.A(clauses)) }
	first := func(limit int, order bson.D, pairs ...any) []any {
		return append(where(pairs...), "sort", order, "limit", limit)
	}
	var everyTenth bson.A
	for id := 0; id < countedSize; id += 10 {
		everyTenth = append(everyTenth, id)
	}
	const few, oneTry = 100, firstEntries + 100
	for name, query := range map[string]struct {
		fields         []any
		docs, maxPairs int
	}{
		"last id":             {first(1, document("_id", -1)), 1, 8},
		"ids":                 {where("_id", in(0, 5000, -1)), 2, few},
		"unique values":       {where("email", in("user8", "user9", "nobody")), 2, few},
		"unique range":        {where("email", document("$gt", "user998")), 1, few},
		"value":               {where("score", 5000), 1, few},
		"values":              {where("score", in(1, 5000, "none")), 2, few},
		"null":                {where("score", nil), 0, few},
		"element":             {where("tags", -5000), 1, few},
		"range":               {where("score", document("$gte", 3000, "$lt", 3010)), 10, few},
		"range of other type": {where("score", document("$lt", "a")), 0, few},
		"prefix":              {where("team", 500), 10, few},
		"prefix and range":    {where("team", in(500, 501), "score", document("$lt", 5015)), 15, oneTry},
		"all elements":        {where("tags", document("$all", bson.A{5000, -5000})), 1, few},
		"text prefix":         {where("email", bson.Regex{Pattern: "^user599"}), 11, few},
		"prefix of ids":       {where("_id", document("$regex", "^user")), 0, few},
		"either index":        {either(document("_id", 1), document("email", "user8"), document("team", 500)), 12, few},
		"either of many ids":  {either(document("_id", 1), document("_id", in(everyTenth...))), 601, 700},
		"either of many":      {either(document("_id", 1), document("half", 1)), countedSize/2 + 1, 3 * countedSize},
		"better index":        {where("half", 1, "score", 5000), 1, oneTry},
		"shared value":        {first(1, bson.D{}, "half", 1), 1, oneTry},
		"shared value, last":  {first(1, document("_id", -1), "half", 0), 1, oneTry},
		"lowest":              {first(10, document("score", 1)), 10, few},
		"highest":             {first(10, document("score", -1)), 10, few},
		"next page":           {first(10, document("score", 1), "score", document("$gt", 3000)), 10, oneTry},
		"lowest of many ties": {first(10, document("half", 1)), 10, 2 * few},
		"highest of ties":     {first(10, document("half", -1)), 10, 2 * few},
		"many values":         {where("score", document("$gte", countedSize-300)), 300, countedSize / 2},
		"all values":          {where("score", document("$gte", 0)), countedSize, 2 * countedSize},
		"first of all values": {first(1, bson.D{}, "score", document("$gte", 0)), 1, oneTry},
	} {
		t.Run(name, func(t *testing.T) {
			docs, pairs := c.find(t, query.fields...)
			t.Logf("%d pairs", pairs)
			assert.Equal(t, query.docs, docs)
			assert.LessOrEqual(t, pairs, query.maxPairs)
		})
	}
}

func TestCursorInDescendingOrderReturnsEachDocumentOnce(t *testing.T) {
	c := newCollection(t)
	var docs []bson.D
	for i := range int32(10) {
		docs = append(docs, document("_id", 9-i))
	}
	_, err := c.InsertMany(t.Context(), docs)
	require.NoError(t, err)
	cursor, err := c.Find(t.Context(), bson.D{}, options.Find().SetSort(document("_id", -1)).SetBatchSize(3))
	require.NoError(t, err)
	var found []bson.D
	require.NoError(t, cursor.All(t.Context(), &found))
	assert.Equal(t, docs, found)
}

func TestIndexFindsAValueThatHasMovedToAnotherDocument(t *testing.T) {
	c := withUniqueEmail(t)
	require.NoError(t, insertEmail(t, c, 101, 1))
	require.NoError(t, insertEmail(t, c, 102, 2))
	numbers := document("email", document("$gte", 1))
	_, err := c.UpdateMany(t.Context(), numbers, document("$inc", document("email", 1)))
	require.NoError(t, err)
	var found bson.D
	require.NoError(t, c.FindOne(t.Context(), document("email", 2)).Decode(&found))
	assert.EqualValues(t, 101, idOf(found))
}

var uniqueTags = compileIndex(document("name", "x", "key", document("tags", int32(1)), "unique", true))

func TestUniqueEntriesShareTheirID(t *testing.T) {
	unique := []index{uniqueTags}
	doc := document("_id", strings.Repeat("i", 7000), "tags", bson.A{1.0, 2.0})
	entries := (&request{arguments: &arguments{}}).entries(unique, doc, 0)
	require.Len(t, entries, 2)
	assert.Same(t, unsafe.StringData(entries[0].owner), unsafe.StringData(entries[1].owner))
}

func TestUniqueEntriesInMemoryAreLimited(t *testing.T) {
	unique := []index{uniqueTags}
	doc := document("_id", "id", "tags", bson.A{1.0, 2.0})
	r := &request{arguments: &arguments{}}
	r.entries(unique, doc, maxTransactionKeys-2)
	require.NoError(t, r.err)
	r.entries(unique, doc, maxTransactionKeys-1)
	assert.ErrorIs(t, r.err, client.ErrTxnTooLarge)
}

// wide returns a document with n fields, named prefix0, prefix1 and so on.
func wide(prefix string, n int, value any) (doc bson.D) {
	for i := range n {
		doc = append(doc, bson.E{Key: fmt.Sprint(prefix, i), Value: value})
	}
	return doc
}

// assertLinear checks that ten times the size allocates at most 20 times the bytes. That leaves
// room for the steps in which slices and maps grow.
func assertLinear(t *testing.T, prepare func(n int) (work func())) {
	allocated := func(n int) uint64 {
		work := prepare(n)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		work()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	small, large := allocated(200), allocated(2000)
	t.Logf("%d and %d bytes", small, large)
	assert.Less(t, large, 20*small)
}

func TestUpdateOfManyFieldsCopiesTheDocumentOnce(t *testing.T) {
	const one = int32(1)
	for _, op := range updateOperators {
		for _, prefix := range []string{"new", "f", "inner.f", "array."} {
			t.Run(op+" "+prefix, func(t *testing.T) {
				var old any = one
				if op == "$push" || op == "$addToSet" {
					old = bson.A{}
				}
				assertLinear(t, func(n int) func() {
					doc := append(wide("f", n, old),
						document("inner", wide("f", n, old), "array", slices.Repeat(bson.A{old}, n))...)
					var args arguments
					u := args.update(document(op, wide(prefix, n, one)))
					require.NoError(t, args.err)
					return func() {
						const inserts = true
						_, _, err := u.apply(doc, inserts)
						assert.NoError(t, err)
					}
				})
			})
		}
	}
}

func TestAllOfManyValuesReadsTheArrayOnce(t *testing.T) {
	assertLinear(t, func(n int) func() {
		var list bson.A
		for i := range n {
			list = append(list, fmt.Sprint("tag", i))
		}
		f := new(arguments).filter(document("tags", document("$all", list)))
		return func() { assert.True(t, f.matches(document("tags", list))) }
	})
}

func TestFilterOfManyFieldsIndexesEachWideDocumentOnce(t *testing.T) {
	const n, value = 100, "v"
	f := new(arguments).filter(slices.Concat(wide("f", n, value), wide("inner.f", n, value), wide("none", n, nil)))
	doc := slices.Concat(wide("f", n, value), document("inner", wide("f", n, value), "f0", "a repeated name"))
	s := subject{doc, fieldIndex{}}
	assert.True(t, f.test(s))
	assert.Len(t, s.fieldIndex, 2)
}
