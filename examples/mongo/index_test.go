// Tests for unique indexes, and for commands that change a collection while it is being written.

package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"tinykv/examples/internal/testcluster"
)

// uniqueIndex returns the command that creates the unique index x on collection c.
func uniqueIndex(key bson.D, options ...any) bson.D {
	spec := document(append([]any{"name", "x", "key", key, "unique", true}, options...)...)
	return document("createIndexes", "c", "indexes", bson.A{spec})
}

// plainIndex returns the command that creates an index on collection c.
func plainIndex(name string, key bson.D, options ...any) bson.D {
	spec := document(append([]any{"name", name, "key", key}, options...)...)
	return document("createIndexes", "c", "indexes", bson.A{spec})
}

var byEmail = document("email", int32(1))

// withUniqueEmail returns a collection with a unique index. Its documents 0 and 1 have the emails a
// and b.
func withUniqueEmail(t *testing.T) *mongo.Collection {
	c := newCollection(t)
	require.NoError(t, insertEmail(t, c, 0, "a"))
	require.NoError(t, c.Database().RunCommand(t.Context(), uniqueIndex(byEmail)).Err())
	require.NoError(t, insertEmail(t, c, 1, "b"))
	return c
}

func insertEmail(t *testing.T, c *mongo.Collection, id int, email any) error {
	_, err := c.InsertOne(t.Context(), document("_id", id, "email", email))
	return err
}

func TestUniqueIndexRejectsDuplicates(t *testing.T) {
	c := withUniqueEmail(t)
	for _, email := range []any{"a", "b", bson.A{"c", "a"}} {
		assert.True(t, mongo.IsDuplicateKeyError(insertEmail(t, c, 2, email)), "insert %v", email)
	}
	_, err := c.UpdateByID(t.Context(), 1, document("$set", document("email", "a")))
	assert.True(t, mongo.IsDuplicateKeyError(err), "update")
	assert.NoError(t, insertEmail(t, c, 2, "c"), "a rejected document owns no values")
}

// The expected results match mongod 8.3.
func TestUniqueIndexTreatsArraysAsMongoDBDoes(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	for i, test := range []struct {
		path          string
		first, second bson.D
		collide       bool
	}{
		{"a.b", bson.D{}, document("a", bson.A{document("b", 4), nil}), true},
		{"a.b", bson.D{}, document("a", bson.A{document("b", 4), bson.A{document("b", 5)}}), true},
		{"a", document("a", bson.A{}), document("a", bson.A{bson.A{}}), false},
		{"a.b", document("a", document("b", bson.A{})), document("a", document("b", bson.A{bson.A{}})), false},
		{"a", document("a", bson.A{}), document("a", bson.A{}), true},
		{"a", document("a", bson.A{}), bson.D{}, false},
	} {
		db := fmt.Sprint("db", i)
		run(t, s, db, uniqueIndex(document(test.path, 1)))
		reply := run(t, s, db, document("insert", "c", "documents", bson.A{test.first, test.second}))
		assert.Equal(t, test.collide, strings.Contains(asJSON(reply), "E11000"), "%v", test)
	}
}

// The first statement fails before it has read the collection's indexes.
func TestStatementAfterAFailedOneStillMeetsTheUniqueIndex(t *testing.T) {
	c := withUniqueEmail(t)
	setEmail := document("$set", document("email", "a"))
	err := c.Database().RunCommand(t.Context(), document("update", "c", "ordered", false, "updates", bson.A{
		document("q", document("email", "b"), "u", setEmail, "unknown", 1),
		document("q", document("email", "b"), "u", setEmail),
	})).Err()
	assert.True(t, mongo.IsDuplicateKeyError(err), "%v", err)
}

func TestValueIsFreeOnceItsDocumentHasChangedOrGone(t *testing.T) {
	c := withUniqueEmail(t)
	_, err := c.UpdateByID(t.Context(), 0, document("$set", document("email", "c")))
	require.NoError(t, err)
	_, err = c.DeleteOne(t.Context(), document("_id", 1))
	require.NoError(t, err)
	assert.NoError(t, insertEmail(t, c, 2, bson.A{"a", "b"}))
}

func TestDroppedIndexLeavesNothingBehind(t *testing.T) {
	c := withUniqueEmail(t)
	require.NoError(t, c.Indexes().DropOne(t.Context(), "x"))
	_, err := c.DeleteMany(t.Context(), bson.D{})
	require.NoError(t, err)
	names, err := c.Database().ListCollectionNames(t.Context(), bson.D{})
	require.NoError(t, err)
	assert.Empty(t, names)
}

func TestUnsupportedUniqueIndexStopsInsertsUntilItIsDropped(t *testing.T) {
	c := newCollection(t)
	command := uniqueIndex(byEmail, "collation", document("locale", "en", "strength", 2))
	require.ErrorContains(t, c.Database().RunCommand(t.Context(), command).Err(), "collation")
	require.ErrorContains(t, insertEmail(t, c, 0, "a"), "drop that index")
	require.NoError(t, c.Indexes().DropOne(t.Context(), "x"))
	assert.NoError(t, insertEmail(t, c, 0, "a"))
}

// MongoDB could build this index, but the front can't handle a document with two arrays in it.
func TestUniqueIndexThatCannotBeBuiltStopsInsertsUntilItIs(t *testing.T) {
	c := newCollection(t)
	points := bson.A{document("x", 1, "y", 1), document("x", 2, "y", 2)}
	_, err := c.InsertOne(t.Context(), document("_id", 0, "a", points))
	require.NoError(t, err)
	command := uniqueIndex(document("a.x", int32(1), "a.y", int32(1)))
	require.ErrorContains(t, c.Database().RunCommand(t.Context(), command).Err(), "inserts and updates fail")
	require.ErrorContains(t, insertEmail(t, c, 1, "a"), "only one field")

	_, err = c.DeleteMany(t.Context(), bson.D{})
	require.NoError(t, err)
	assert.NoError(t, insertEmail(t, c, 1, "a"))
}

// The transaction's snapshot is older than the command, so the transaction can't see its effect.
func TestInsertConflictsWithAChangeToItsCollection(t *testing.T) {
	for _, command := range []bson.D{
		uniqueIndex(byEmail), plainIndex("x", byEmail), document("drop", "c"), document("dropDatabase", 1),
	} {
		s := newServer(testcluster.Start(t, 1).Client)
		require.Equal(t, 1.0, field(s.handle(t.Context(), startWithInsert("a", "id")), "ok"))
		require.Equal(t, 1.0, field(s.handle(t.Context(), withField(command, "$db", "test")), "ok"))
		assertError(t, s.handle(t.Context(), commit("a")), writeConflict, labelTransient)
	}
}

// Each command conflicts with every insert, so one that only retried would never commit.
func TestCollectionChangesWhileDocumentsAreBeingInserted(t *testing.T) {
	c := newCollection(t)
	var done atomic.Bool
	var inserted atomic.Int64
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for !done.Load() {
				id := int(inserted.Add(1))
				assert.NoError(t, insertEmail(t, c, id, id))
			}
		})
	}
	for _, command := range []bson.D{
		uniqueIndex(byEmail), document("dropIndexes", "c", "index", "x"), document("drop", "c"),
	} {
		from := inserted.Load()
		assert.Eventually(t, func() bool { return inserted.Load() > from+20 }, testcluster.Timeout, time.Millisecond)
		assert.NoError(t, c.Database().RunCommand(t.Context(), command).Err())
	}
	done.Store(true)
	writers.Wait()
}

func TestGeneratedWritesToUniqueIndexesGetTheResultsOfMongoDB(t *testing.T) {
	original := connect(t, startMongod(t))
	front := connect(t, startFront(t, testcluster.Start(t, 1)))
	g := generator{rand.New(rand.NewPCG(*seed, 0))}
	scalar := func() any { return pick[any](g, int32(1), 1.0, int32(2), "a", "b", nil) }
	value := func() any {
		inner := func() any {
			return pick[any](g, document("x", scalar()), document("x", scalar()), bson.D{}, scalar(), bson.A{},
				bson.A{scalar()}, document("x", bson.A{}), document("x", bson.A{bson.A{}}),
				bson.A{document("x", scalar())})
		}
		return pick[any](g, scalar(), inner(), bson.A{}, bson.A{inner()}, bson.A{inner(), inner()})
	}
	a := document("a", 1)
	for i, create := range []bson.D{
		uniqueIndex(a),
		uniqueIndex(a, "sparse", true),
		uniqueIndex(a, "partialFilterExpression", document("b", document("$gt", 1))),
		uniqueIndex(document("a.x", -1)),
		uniqueIndex(document("a.x", 1), "sparse", true),
		uniqueIndex(document("a.0", 1)),
		uniqueIndex(document("a.1", 1), "sparse", true),
		uniqueIndex(document("a.0.x", 1)),
		uniqueIndex(document("a", 1, "b", 1)),
		uniqueIndex(document("a", 1, "b", 1), "sparse", true),
	} {
		name := fmt.Sprint("db", i)
		var history []string
		for range *commandCount / 20 {
			id := document("_id", g.IntN(5))
			doc := append(pick(g, bson.D{}, document("a", value()), document("a", value())),
				pick(g, bson.D{}, document("b", scalar()))...)
			insert := document("insert", "c", "documents", bson.A{append(id, doc...)})
			update := document("update", "c", "updates", bson.A{document("q", id, "u", doc, "upsert", true)})
			remove := document("delete", "c", "deletes", bson.A{document("q", id, "limit", 1)})
			operand := pick[any](g, value(), scalar(), document("$in", bson.A{scalar(), scalar()}))
			path := pick(g, "a", "a.x", "a.0")
			query := append(document(path, operand), pick(g, bson.D{}, document("b", scalar()))...)
			find := document("find", "c", "filter", query, "sort", document("_id", pick(g, 1, -1)))
			command := pick(g, insert, insert, update, update, update, remove, create, find, find, find)
			history = append(history, asJSON(command))
			theirs := command
			if command[0].Key == "find" { // with an index on a.0, mongod misses documents that its scan finds
				theirs = withField(command, "hint", document("$natural", 1))
			}
			want := result(t.Context(), original.Database(name), theirs)
			require.Equal(t, want, result(t.Context(), front.Database(name), command),
				"%s\nreplay: go test ./mongo -run '%s$' -commands %d -seed %d",
				strings.Join(history, "\n"), t.Name(), *commandCount, *seed)
		}
	}
}
