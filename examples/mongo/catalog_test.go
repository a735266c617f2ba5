// Tests of changes to the catalog: what they cost, and that no write gets past a unique index that
// has been asked for.

package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"tinykv/examples/internal/testcluster"
	"tinykv/kv/client"
	"tinykv/proto/kvrpcpb"
)

// watchedFront returns a front that calls before ahead of each of its prewrites. The prewrite is
// not sent if the context of its command has ended by then.
func watchedFront(t *testing.T, cluster testcluster.Cluster, before func(*kvrpcpb.PrewriteRequest)) *server {
	watch := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		if prewrite, isPrewrite := rpc.Request.(*kvrpcpb.PrewriteRequest); isPrewrite {
			before(prewrite)
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return rpc.Send(ctx)
	}
	c, err := client.New(client.Options{Scheduler: []string{cluster.SchedulerAddr()}, Interceptor: watch})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return newServer(c)
}

// insertMany inserts n documents with distinct emails, followed by the extra ones.
func insertMany(t *testing.T, s *server, n int, extra ...any) {
	var docs bson.A
	for i := range n {
		docs = append(docs, document("_id", i, "email", i))
	}
	mustRun(t, s, document("insert", "c", "documents", append(docs, extra...)))
}

func assertDuplicate(t *testing.T, reply bson.D) {
	t.Helper()
	assert.Contains(t, fmt.Sprint(field(reply, "writeErrors")), "E11000", "%v", reply)
}

// This is what mongoose sends when two instances of an application start. It ignores the errors.
func TestStartupWithManyModelsOnTwoFrontsAllowsNoDuplicates(t *testing.T) {
	const models = 80
	cluster := testcluster.Start(t, 1)
	fronts := []*mongo.Client{connect(t, startFront(t, cluster)), connect(t, startFront(t, cluster))}
	var accepted [models]atomic.Int64
	var all sync.WaitGroup
	for id, front := range fronts {
		for model := range models {
			all.Go(func() {
				c := front.Database("test").Collection(fmt.Sprint("c", model))
				assert.NoError(t, c.Database().CreateCollection(t.Context(), c.Name()))
				for _, command := range []bson.D{plainIndex("name", document("name", 1)), uniqueIndex(byEmail)} {
					command = withField(command, "createIndexes", c.Name())
					assert.NoError(t, c.Database().RunCommand(t.Context(), command).Err())
				}
				if err := insertEmail(t, c, id, "a"); !mongo.IsDuplicateKeyError(err) && assert.NoError(t, err) {
					accepted[model].Add(1)
				}
			})
		}
	}
	all.Wait()
	for model := range accepted {
		assert.EqualValues(t, 1, accepted[model].Load(), "inserts into collection %d", model)
	}
}

func TestChangeOfASmallCollectionTouchesFewKeys(t *testing.T) {
	var keys atomic.Int64
	s := watchedFront(t, testcluster.Start(t, 1), func(p *kvrpcpb.PrewriteRequest) {
		keys.Add(int64(len(p.Mutations)))
	})
	for i, command := range []bson.D{
		uniqueIndex(byEmail), document("dropIndexes", "c", "index", "x"), document("drop", "c"),
		document("dropDatabase", 1),
	} {
		mustRun(t, s, insertOf("email", i))
		keys.Store(0)
		mustRun(t, s, command)
		assert.Less(t, keys.Load(), int64(50), "%v", command)
	}
}

func TestWriteCommitsOnceAfterItsSessionHasRegistered(t *testing.T) {
	var prewrites atomic.Int64
	s := watchedFront(t, testcluster.Start(t, 1), func(*kvrpcpb.PrewriteRequest) { prewrites.Add(1) })
	mustRun(t, s, uniqueIndex(byEmail))
	mustRun(t, s, insertOf("email", "first"))
	prewrites.Store(0)
	for i := range 10 {
		mustRun(t, s, insertOf("email", i))
	}
	assert.EqualValues(t, 10, prewrites.Load())
}

func TestFirstTransactionsOfManySessionsDoNotConflict(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	byGuard := map[uint32]string{}
	for i := range 4 * gateCount {
		byGuard[guardOf(commit(fmt.Sprint(i)), 0)] = fmt.Sprint(i)
	}
	var all sync.WaitGroup
	for _, session := range byGuard {
		all.Go(func() {
			assert.Equal(t, document("n", 1, "ok", 1.0), s.handle(t.Context(), startWithInsert(session, session)))
			assert.Equal(t, document("ok", 1.0), s.handle(t.Context(), commit(session)))
		})
	}
	all.Wait()
}

func TestTransactionSurvivesAChangeToAnotherCollection(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	s.handle(t.Context(), startWithInsert("a", "id"))
	mustRun(t, s, withField(uniqueIndex(byEmail), "createIndexes", "other"))
	assert.Equal(t, document("ok", 1.0), s.handle(t.Context(), commit("a")))
}

// The transaction hasn't registered when the index is created, so the command doesn't lock its
// guard.
func TestFirstWriteOfATransactionOlderThanAnIndexIsRetried(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	s.handle(t.Context(), inTransaction("old", "find", "c", "startTransaction", true))
	mustRun(t, s, uniqueIndex(byEmail))
	mustRun(t, s, withField(insertOf("email", "a"), "lsid", document("id", "old"))) // registers the same guard
	reply := s.handle(t.Context(), inTransaction("old", "insert", "c", "documents", bson.A{document("email", "a")}))
	assertError(t, reply, writeConflict, labelTransient)
}

func TestAbortedInsertCreatesNoCollection(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	s.handle(t.Context(), startWithInsert("a", "id"))
	s.handle(t.Context(), inTransaction("a", "abortTransaction", 1))
	assert.Empty(t, field(mustRun(t, s, document("listCollections", 1)), "docs"))
	assert.Empty(t, field(mustRun(t, s, document("listDatabases", 1)), "databases"))
}

// Another front inserts a duplicate of the last document just before the build's nth commit.
func TestDuplicateIsRefusedAtEachPointOfABuild(t *testing.T) {
	const size = 2*batchSize + 1
	cluster := testcluster.Start(t, 1)
	other := newServer(cluster.Client)
	for n := int64(2); n <= 4; n++ { // the first commit records the index
		mustRun(t, other, document("drop", "c"))
		insertMany(t, other, size)
		var commits atomic.Int64
		var raced sync.WaitGroup
		s := watchedFront(t, cluster, func(p *kvrpcpb.PrewriteRequest) {
			if writesCatalog(p) && commits.Add(1) == n {
				raced.Go(func() { assertDuplicate(t, run(t, other, "test", insertOf("_id", -1, "email", size-1))) })
			}
		})
		mustRun(t, s, uniqueIndex(byEmail))
		raced.Wait()
		require.GreaterOrEqual(t, commits.Load(), n)
	}
}

func writesCatalog(p *kvrpcpb.PrewriteRequest) bool {
	for _, m := range p.Mutations {
		if string(m.Key) == testCollection.indexesKey() {
			return true
		}
	}
	return false
}

// abandonBuild runs a createIndexes command on a front that dies after the build's first batch.
func abandonBuild(t *testing.T, cluster testcluster.Cluster, command bson.D) {
	ctx, die := context.WithCancel(t.Context())
	defer die()
	var commits atomic.Int64
	s := watchedFront(t, cluster, func(p *kvrpcpb.PrewriteRequest) {
		if writesCatalog(p) && commits.Add(1) == 3 {
			die()
		}
	})
	raw, err := bson.Marshal(withField(command, "$db", "test"))
	require.NoError(t, err)
	command, _, err = cutDocument(raw)
	require.NoError(t, err)
	assertError(t, s.handle(ctx, command), cannotCreateIndex)
}

func TestInsertFinishesTheBuildOfAFrontThatHasDied(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	s := newServer(cluster.Client)
	insertMany(t, s, 2*batchSize)
	abandonBuild(t, cluster, uniqueIndex(byEmail))
	assertDuplicate(t, run(t, s, "test", insertOf("email", 2*batchSize-1)))
}

func TestWaitingInsertsDoNotRepeatEachOthersBatches(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	insertMany(t, newServer(cluster.Client), 3*batchSize)
	abandonBuild(t, cluster, uniqueIndex(byEmail))
	var batches atomic.Int64
	s := watchedFront(t, cluster, func(p *kvrpcpb.PrewriteRequest) {
		if writesCatalog(p) {
			batches.Add(1)
		}
	})
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() { assert.Equal(t, 1, field(run(t, s, "test", insertOf("email", fmt.Sprint(i))), "n")) })
	}
	all.Wait()
	assert.Less(t, batches.Load(), int64(10))
}

func TestTransactionFinishesAnAbandonedBuildAndIsRetried(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	s := newServer(cluster.Client)
	insertMany(t, s, 2*batchSize)
	abandonBuild(t, cluster, uniqueIndex(byEmail))
	assertError(t, s.handle(t.Context(), startWithInsert("first", "id")), writeConflict, labelTransient)
	assert.Equal(t, document("n", 1, "ok", 1.0), s.handle(t.Context(), startWithInsert("second", "id")))
}

func TestWritesDuringAnAbandonedBuildEndUpInTheIndex(t *testing.T) {
	const size = 2 * batchSize
	cluster := testcluster.Start(t, 1)
	s := newServer(cluster.Client)
	insertMany(t, s, size)
	abandonBuild(t, cluster, plainIndex("x", byEmail))
	mustRun(t, s, insertOf("_id", -1, "email", "new"))
	for _, id := range []int{0, size - 1} {
		mustRun(t, s, document("findAndModify", "c", "query", document("_id", id), "update", document("email", "new")))
	}
	assert.Equal(t, 1, countWhere(t, s, "email", size-2), "a document that the build hasn't reached")
	sweepAll(t, s)
	assert.Equal(t, size+1, countKeys(t, s, orderedEntries))
	assert.Equal(t, 3, countWhere(t, s, "email", "new"))
}

func TestDeleteOfAnUnbuiltDuplicateKeepsTheOriginalsEntry(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	s := newServer(cluster.Client)
	insertMany(t, s, 2*batchSize, document("_id", "z", "email", 0))
	abandonBuild(t, cluster, uniqueIndex(byEmail))
	mustRun(t, s, document("findAndModify", "c", "query", document("_id", "z"), "remove", true))
	assertDuplicate(t, run(t, s, "test", insertOf("email", 0)))
}

func TestTimeLimitDoesNotLoseAUniqueIndex(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	insertMany(t, s, batchSize)
	mustRun(t, s, withField(uniqueIndex(byEmail), "maxTimeMS", 1))
	assertDuplicate(t, run(t, s, "test", insertOf("email", 0)))
}

func TestDuplicatesFailANewIndexAndLeaveNothing(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	insertMany(t, s, batchSize+1, document("_id", "last", "email", 0))
	assertError(t, run(t, s, "test", uniqueIndex(byEmail)), duplicateKey)
	assert.Len(t, field(mustRun(t, s, document("listIndexes", "c")), "docs"), 1)
	assert.Zero(t, countKeys(t, s, string(testCollection)+uniqueTag)+countKeys(t, s, orderedEntries))
}

// Each round races a new index against inserts of the same values from fresh sessions.
func TestIndexThatIsCreatedDuringInsertsHasNoDuplicates(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	fronts := []*server{newServer(cluster.Client), newServer(cluster.Client)}
	for round := range 20 {
		var all sync.WaitGroup
		for writer := range 6 {
			all.Go(func() {
				for i := range 3 {
					insert := insertOf("email", fmt.Sprint(i, "/", writer/min(i+1, 2)))
					reply := run(t, fronts[writer%2], "test", withField(insert, "lsid", document("id", writer+i)))
					assert.Equal(t, 1.0, field(reply, "ok"), "%v", reply)
				}
			})
		}
		reply := run(t, fronts[round%2], "test", uniqueIndex(byEmail))
		all.Wait()
		if field(reply, "code") != duplicateKey {
			assert.Equal(t, 12, countWhere(t, fronts[0]), "documents after %v", reply)
			assert.Equal(t, 12, countKeys(t, fronts[0], orderedEntries))
		}
		mustRun(t, fronts[0], document("dropDatabase", 1))
		require.Zero(t, countKeys(t, fronts[0], keyPrefix))
	}
}

// mongoose hides the errors of these commands. After a failed create, it creates no indexes.
func TestRefusalThatMongooseHidesStopsInserts(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	english := document("locale", "en")
	for option, command := range map[string]bson.D{
		"capped":    document("create", "c", "capped", true, "size", 4096),
		"validator": document("create", "c", "validator", document("a", 1)),
		"collation": plainIndex("x", document("at", 1), "expireAfterSeconds", 1, "collation", english),
		"hidden":    uniqueIndex(byEmail, "hidden", true),
	} {
		assert.Contains(t, field(run(t, s, "test", command), "errmsg"), option)
		assert.Contains(t, field(run(t, s, "test", insertOf()), "errmsg"), option)
		mustRun(t, s, document("drop", "c"))
		mustRun(t, s, insertOf())
		mustRun(t, s, document("drop", "c"))
	}
}

// mongoose ignores this error, as it does with MongoDB, and goes on to create the indexes.
func TestOptionsForAnExistingCollectionBlockNothing(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	mustRun(t, s, insertOf())
	assertError(t, run(t, s, "test", document("create", "c", "capped", true, "size", 4096)), namespaceExists)
	mustRun(t, s, insertOf())
}
