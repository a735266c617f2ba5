// Tests of the front's transactions, cursors, and responses to bad input. Some tests use the
// official MongoDB driver, and others pass commands directly to server.handle.

package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"tinykv/examples/internal/testcluster"
)

var transferCount = flag.Int64("transfers", 200, "how many transfers the bank makes")

func startFront(t *testing.T, cluster testcluster.Cluster) string {
	return testcluster.Serve(t, newServer(cluster.Client))
}

func connect(t *testing.T, addr string) *mongo.Client {
	c, err := mongo.Connect(options.Client().SetHosts([]string{addr}).SetServerSelectionTimeout(testcluster.Timeout))
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Disconnect(t.Context()) }) // the context is done, so this doesn't wait for the server
	return c
}

// newCollection starts a standalone store and a front and returns the empty collection test.c.
func newCollection(t *testing.T) *mongo.Collection {
	return connect(t, startFront(t, testcluster.Start(t, 1))).Database("test").Collection("c")
}

func countAll(t *testing.T, c *mongo.Collection) int {
	n, err := c.CountDocuments(t.Context(), bson.D{})
	require.NoError(t, err)
	return int(n)
}

// Several tellers move money between accounts. Each transfer is a transaction that also inserts one
// journal entry. Halfway through, the leader's store is killed. Every audit must see the same
// total, and the journal must have one entry per committed transfer.
func TestBankKeepsItsTotalWhenAStoreIsKilled(t *testing.T) {
	const (
		accountCount = 10
		tellers      = 8
		opening      = 100 // each account's initial balance
	)
	cluster := testcluster.Start(t, 3)
	c := connect(t, startFront(t, cluster))
	accounts := c.Database("bank").Collection("accounts")
	journal := c.Database("bank").Collection("journal")
	for id := range accountCount {
		_, err := accounts.InsertOne(t.Context(), document("_id", id, "balance", opening))
		require.NoError(t, err)
	}

	// checkTotal is the audit. It uses small batches, so reading the accounts takes several
	// commands.
	checkTotal := func(ctx context.Context) (any, error) {
		var found []struct{ Balance int }
		cursor, err := accounts.Find(ctx, bson.D{}, options.Find().SetBatchSize(3))
		if err != nil {
			return nil, err
		}
		if err := cursor.All(ctx, &found); err != nil {
			return nil, err
		}
		total := 0
		for _, account := range found {
			total += account.Balance
			assert.GreaterOrEqual(t, account.Balance, 0)
		}
		assert.Equal(t, accountCount*opening, total)
		return nil, nil
	}

	var started, attempts, committed, unknown atomic.Int64
	var all sync.WaitGroup
	for teller := range uint64(tellers) {
		session, err := c.StartSession()
		require.NoError(t, err)
		random := rand.New(rand.NewPCG(*seed, teller))
		transfer := func(ctx context.Context) (any, error) {
			attempts.Add(1)
			from := random.IntN(accountCount)
			to := random.IntN(accountCount)
			amount := 1 + random.IntN(opening)
			ifCovered := document("_id", from, "balance", document("$gte", amount))
			debit, err := accounts.UpdateOne(ctx, ifCovered, document("$inc", document("balance", -amount)))
			if err != nil {
				return nil, err
			}
			covered := debit.MatchedCount == 1
			if covered {
				if _, err := accounts.UpdateByID(ctx, to, document("$inc", document("balance", amount))); err != nil {
					return nil, err
				}
			}
			entry := document("from", from, "to", to, "amount", amount, "covered", covered)
			return journal.InsertOne(ctx, entry)
		}
		all.Go(func() {
			for n := started.Add(1); n <= *transferCount; n = started.Add(1) {
				if n == *transferCount/2 {
					assert.NoError(t, cluster.KillLeader(t.Context()))
				}
				_, err := session.WithTransaction(t.Context(), transfer)
				if hasLabel(err, labelUnknown) {
					unknown.Add(1)
				} else if assert.NoError(t, err) {
					committed.Add(1)
				}
				if n%5 == 0 { // an audit after every fifth transfer
					_, err := session.WithTransaction(t.Context(), checkTotal)
					assert.NoError(t, err)
				}
			}
		})
	}
	all.Wait()

	_, err := checkTotal(t.Context())
	require.NoError(t, err)
	t.Logf("%d transfers in %d attempts, %d with an unknown outcome", committed.Load(), attempts.Load(), unknown.Load())
	assert.GreaterOrEqual(t, countAll(t, journal), int(committed.Load()), "none is lost")
	assert.LessOrEqual(t, countAll(t, journal), int(committed.Load()+unknown.Load()), "none is made twice")
	assert.LessOrEqual(t, unknown.Load(), int64(tellers), "only commits during the kill are unknown")
}

func hasLabel(err error, label string) bool {
	var labeled mongo.LabeledError
	return errors.As(err, &labeled) && labeled.HasErrorLabel(label)
}

// inTransaction returns a command as a driver would send it in a session's only transaction.
func inTransaction(session string, pairs ...any) bson.D {
	general := document("$db", "test", "lsid", document("id", session), "txnNumber", int64(1), "autocommit", false)
	return append(document(pairs...), general...)
}

// startWithInsert returns a command that starts the session's transaction and inserts {_id: id}.
func startWithInsert(session string, id any) bson.D {
	return inTransaction(session, "insert", "c", "documents", bson.A{document("_id", id)}, "startTransaction", true)
}

func commit(session string) bson.D { return inTransaction(session, "commitTransaction", 1) }

// assertError checks that a reply is an error with code want and exactly the given labels.
func assertError(t *testing.T, reply bson.D, want code, labels ...any) {
	t.Helper()
	assert.Equal(t, want, field(reply, "code"), "%v", reply)
	got, _ := field(reply, "errorLabels").(bson.A)
	assert.Equal(t, labels, []any(got))
}

// Each subtest ends a MongoDB transaction in a different way and checks the response to its commit.
// Each uses its own sessions and document.
func TestTransactionsMapOntoOurs(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	s := newServer(cluster.Client)
	ctx := t.Context()
	success := document("ok", 1.0)
	exists := func(id string) bool {
		reply := s.handle(ctx, document("count", "c", "query", document("_id", id), "$db", "test"))
		return field(reply, "n") == 1
	}
	t.Run("a repeated commit gets the same answer", func(t *testing.T) {
		s.handle(ctx, startWithInsert("repeated", "r"))
		assert.False(t, exists("r"), "before the commit")
		assert.Equal(t, success, s.handle(ctx, commit("repeated")))
		assert.Equal(t, success, s.handle(ctx, commit("repeated")))
		assert.True(t, exists("r"))
	})
	t.Run("a conflict is transient", func(t *testing.T) {
		s.handle(ctx, startWithInsert("first", "c"))
		s.handle(ctx, startWithInsert("second", "c"))
		assert.Equal(t, success, s.handle(ctx, commit("first")))
		assertError(t, s.handle(ctx, commit("second")), writeConflict, labelTransient)
	})
	// Each case's name is also its session id and document id, so the "failed statement" inserts
	// the same _id a second time.
	for name, end := range map[string]func(id string){
		"an abort":          func(id string) { s.handle(ctx, inTransaction(id, "abortTransaction", 1)) },
		"a refused command": func(id string) { s.handle(ctx, inTransaction(id, "nosuch", 1)) },
		"a failed statement": func(id string) {
			s.handle(ctx, inTransaction(id, "insert", "c", "documents", bson.A{document("_id", id)}))
		},
		"a second start": func(id string) { s.handle(ctx, startWithInsert(id, "other")) },
		"an invalid session field": func(id string) {
			s.handle(ctx, inTransaction(id, "find", "c", "startTransaction", "no"))
		},
		"old age": func(string) { s.expire(time.Now().Add(2 * transactionTTL)) },
	} {
		t.Run(name+" ends the transaction", func(t *testing.T) {
			s.handle(ctx, startWithInsert(name, name))
			end(name)
			assertError(t, s.handle(ctx, commit(name)), noSuchTransaction, labelTransient)
			assert.False(t, exists(name))
		})
	}
	// A new front doesn't know about the committed transaction. Its error must not carry
	// labelTransient, or the driver would rerun the transaction.
	t.Run("a restarted front doesn't invite a second run", func(t *testing.T) {
		s.handle(ctx, startWithInsert("restart", "f"))
		assert.Equal(t, success, s.handle(ctx, commit("restart")))
		assertError(t, newServer(cluster.Client).handle(ctx, commit("restart")), noSuchTransaction)
	})
	// The commit takes effect, but its reply is lost. At that point the test cancels the commit's
	// context, so the front can't find out what happened.
	t.Run("an unknown outcome is reported and not repeated", func(t *testing.T) {
		hurried, giveUp := context.WithCancel(ctx)
		defer giveUp()
		losing := newServer(cluster.LosingClient(t, giveUp))
		s.handle(ctx, startWithInsert("lost", "u")) // registers the session's guard, which takes a commit
		losing.handle(ctx, startWithInsert("lost", "u"))
		assertError(t, losing.handle(hurried, commit("lost")), maxTimeExpired, labelUnknown)
		assertError(t, losing.handle(ctx, commit("lost")), maxTimeExpired, labelUnknown)
		assert.True(t, exists("u"))
	})
}

// Each command is rejected before it reaches its session. The application ignores the error and
// commits, which must not write half of the transaction.
func TestCommandThatCannotBeParsedAbortsItsTransaction(t *testing.T) {
	c := newCollection(t)
	nested := bson.D{}
	for range 2 * maxDepth {
		nested = document("a", nested)
	}
	for name, rejected := range map[string]func(context.Context) error{
		"an unsupported type in an array section": func(ctx context.Context) error {
			_, err := c.InsertOne(ctx, document("price", bson.NewDecimal128(0, 1)))
			return err
		},
		"an unsupported type in the command": func(ctx context.Context) error {
			return c.FindOneAndDelete(ctx, document("a", bson.MinKey{})).Err()
		},
		"deep nesting": func(ctx context.Context) error { return c.FindOneAndDelete(ctx, nested).Err() },
	} {
		session, err := c.Database().Client().StartSession()
		require.NoError(t, err)
		require.NoError(t, session.StartTransaction())
		ctx := mongo.NewSessionContext(t.Context(), session)
		_, err = c.InsertOne(ctx, bson.D{})
		require.NoError(t, err)
		require.Error(t, rejected(ctx), name)
		assert.ErrorContains(t, session.CommitTransaction(ctx), "the transaction was aborted", name)
	}
	assert.Zero(t, countAll(t, c))
}

// The Go driver sends the command first, but the protocol allows any order.
func TestCommandIsFoundAfterAnArray(t *testing.T) {
	const flags, emptyArray = "\x00\x00\x00\x00", "\x01\x06\x00\x00\x00d\x00"
	command := rawDocument([]byte("\x0aping\x00"))
	assert.Equal(t, command, findCommand(opMsg, append([]byte(flags+emptyArray+"\x00"), command...)))
}

// The front rejects a snapshot read outside a transaction but serves it inside one.
func TestSnapshotIsReadOnlyInATransaction(t *testing.T) {
	c := newCollection(t)
	count := func(ctx context.Context) (any, error) { return c.CountDocuments(ctx, bson.D{}) }
	session, err := c.Database().Client().StartSession(options.Session().SetSnapshot(true))
	require.NoError(t, err)
	_, err = count(mongo.NewSessionContext(t.Context(), session))
	assert.ErrorContains(t, err, "snapshot reads outside of a transaction")

	session, err = c.Database().Client().StartSession()
	require.NoError(t, err)
	_, err = session.WithTransaction(t.Context(), count,
		options.Transaction().SetReadConcern(readconcern.Snapshot()).SetWriteConcern(writeconcern.Majority()))
	assert.NoError(t, err)
}

// A transaction opens a cursor and then either stays open or ends in one of three ways. In each
// case, a getMore outside the transaction must not find the cursor.
func TestCursorServesOnlyItsTransaction(t *testing.T) {
	cluster := testcluster.Start(t, 1)
	ctx := t.Context()
	cases := []struct {
		name        string
		end         func(s *server, session string)
		cursorsLeft int
	}{
		{"open", func(*server, string) {}, 1},
		{"aborted", func(s *server, id string) { s.handle(ctx, inTransaction(id, "abortTransaction", 1)) }, 0},
		{"committed", func(s *server, id string) { s.handle(ctx, commit(id)) }, 0},
		// The cursor has its own lifetime, which is longer than the transaction's.
		{"expired", func(s *server, _ string) { s.expire(time.Now().Add(2 * transactionTTL)) }, 1},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newServer(cluster.Client)
			session := c.name
			s.handle(ctx, startWithInsert(session, c.name))
			// A first batch size of 0 keeps the cursor open. The sort makes it read all the
			// documents now.
			find := inTransaction(session, "find", "c", "batchSize", int32(0), "sort", document("a", int32(1)))
			id := field(field(s.handle(ctx, find), "cursor").(bson.D), "id")
			require.NotZero(t, id, "the id of the cursor")

			c.end(s, session)
			assert.Len(t, s.cursors, c.cursorsLeft)
			assertError(t, s.handle(ctx, document("getMore", id, "collection", "c", "$db", "test")), cursorNotFound)
		})
	}
}

func TestRefusedGetMoreLeavesTheCursorToItsOwner(t *testing.T) {
	s := newServer(testcluster.Start(t, 1).Client)
	ctx := t.Context()
	s.handle(ctx, startWithInsert("owner", "document"))
	// With a first batch size of 0, the only document stays in the cursor.
	reply := s.handle(ctx, inTransaction("owner", "find", "c", "batchSize", int32(0)))
	id := field(field(reply, "cursor").(bson.D), "id")

	outsideTheTransaction := document("getMore", id, "collection", "c", "$db", "test")
	assertError(t, s.handle(ctx, outsideTheTransaction), cursorNotFound)

	reply = s.handle(ctx, inTransaction("owner", "getMore", id, "collection", "c"))
	cursor, served := field(reply, "cursor").(bson.D)
	require.True(t, served, "wanted a batch for the owner, got %v", reply)
	assert.Len(t, field(cursor, "nextBatch"), 1)
}

// Each document takes up half of maxBatchBytes, so two of the four documents fill a batch.
func TestCursorReturnsMoreThanFitsIntoAMessage(t *testing.T) {
	const count = 4
	c := newCollection(t)
	for id := range count {
		_, err := c.InsertOne(t.Context(), document("_id", id, "text", strings.Repeat("x", maxBatchBytes/2)))
		require.NoError(t, err)
	}
	cursor, err := c.Find(t.Context(), bson.D{})
	require.NoError(t, err)
	assert.Equal(t, 2, cursor.RemainingBatchLength(), "the first batch")
	var all []bson.D
	require.NoError(t, cursor.All(t.Context(), &all))
	assert.Len(t, all, count)
}

func TestCollectionExistsWhileItHasDocuments(t *testing.T) {
	db := newCollection(t).Database()
	names := func() []string {
		names, err := db.ListCollectionNames(t.Context(), bson.D{})
		require.NoError(t, err)
		return names
	}
	for _, name := range []string{"a", "ab", "a"} {
		_, err := db.Collection(name).InsertOne(t.Context(), bson.D{})
		require.NoError(t, err)
	}
	assert.Equal(t, []string{"a", "ab"}, names())
	require.NoError(t, db.Collection("a").Drop(t.Context()))
	assert.Equal(t, []string{"ab"}, names())
	require.NoError(t, db.Drop(t.Context()))
	assert.Empty(t, names())
}

// The expected counts match mongod 8.3.
func TestUpdateWithoutEffectCountsAsInMongoDB(t *testing.T) {
	c := newCollection(t)
	doc := document("_id", 1, "a", bson.A{nil, document("b", nil)}, "n", math.NaN(), "i", 1)
	_, err := c.InsertOne(t.Context(), doc)
	require.NoError(t, err)
	for _, test := range []struct {
		update   bson.D
		modified int
	}{
		{doc, 0},
		{doc[1:], 1}, // a replacement without _id
		{slices.Concat(doc[1:], doc[:1]), 1},
		{document("$inc", document("i", 0)), 0},
		{document("$inc", document("n", 1)), 1},
		{document("$set", document("n", math.NaN())), 0},
		{document("$unset", document("a.0", 1)), 1},
		{document("$unset", document("a.2", 1)), 0},
		{document("$unset", document("a.b", 1)), 0},
		{bson.D{}, 1}, // this update has an effect: it leaves only _id for the next one
		{bson.D{}, 0},
	} {
		command := document("update", "c", "updates", bson.A{document("q", bson.D{}, "u", test.update)})
		var reply struct {
			NModified int `bson:"nModified"`
		}
		require.NoError(t, c.Database().RunCommand(t.Context(), command).Decode(&reply))
		assert.Equal(t, test.modified, reply.NModified, "documents modified by %v", test.update)
	}
}

// Each command in the list is invalid, exceeds a limit, or needs a feature the front doesn't have.
// The front must return an error for each one and leave the collection unchanged.
func TestWhatIsNotImplementedIsRefused(t *testing.T) {
	c := newCollection(t)
	_, err := c.InsertOne(t.Context(), document("_id", 1, "a", 1))
	require.NoError(t, err)
	before := result(t.Context(), c.Database(), document("find", "c"))
	deleteWhere := func(filter bson.D, more ...any) bson.D {
		return document("delete", "c", "deletes", bson.A{document(append(more, "q", filter, "limit", 0)...)})
	}
	updateAll := func(update any) bson.D {
		return document("update", "c", "updates", bson.A{document("q", bson.D{}, "u", update)})
	}
	// nested is one level deeper than a stored document may be.
	nested := bson.D{}
	for range maxDepth {
		nested = document("a", nested)
	}
	for _, command := range []bson.D{
		document("createIndexes", "c"),
		document("find", "c", "readConcern", document("level", "snapshot")),
		document("find", "c", "readConcern", document("level", "eventual")),
		document("find", "c", "readConcern", document("atClusterTime", bson.Timestamp{T: 1})),
		document("find", "c", "readConcern", document("afterClusterTime", bson.Timestamp{T: 1})),
		document("find", "c", "apiVersion", "2"),
		append(deleteWhere(bson.D{}), document("writeConcern", document("w", 3))...),
		append(deleteWhere(bson.D{}), document("writeConcern", document("w", "twoRegions"))...),
		append(deleteWhere(bson.D{}), document("writeConcern", document("w", bson.D{}))...),
		append(deleteWhere(bson.D{}), document("startTransaction", true, "autocommit", false)...),
		document("create", "d", "capped", true),
		document("find", "empty", "filter", document("a", document("$mod", bson.A{2, 0}))),
		document("find", "c", "filter", 5),
		document("find", "c", "collation", document("locale", "de")),
		document("find", "c", "projection", document("a.b", 1)),
		document("aggregate", "c", "pipeline", bson.A{document("$out", "d")}, "cursor", bson.D{}),
		deleteWhere(document("$where", "true")),
		deleteWhere(document("$or", bson.A{bson.D{}, document("a", document("$type", "int"))})),
		deleteWhere(document("a", document("$gt", 0, "b", 1))),
		deleteWhere(document("a", document("$not", bson.Regex{Pattern: "(?=a)"}))),
		deleteWhere(document("a", document("$ne", bson.NewDecimal128(0, 1)))),
		deleteWhere(bson.D{}, "collation", document("locale", "de")),
		updateAll(document("$set", document("b", 1), "$mul", document("a", 2))),
		updateAll(document("$set", document("a.$", 1))),
		updateAll(document("$set", document("_id", 2))),
		updateAll(bson.A{document("$set", document("a", 2))}),
		document("insert", "c", "documents", bson.A{document("a", strings.Repeat("x", maxDocumentBytes))}),
		document("insert", "c", "documents", bson.A{document("_id", strings.Repeat("x", 9000))}), // above maxIDBytes
		document("insert", "c", "documents", bson.A{nested}),
	} {
		var refusal mongo.ServerError
		assert.ErrorAs(t, c.Database().RunCommand(t.Context(), command).Err(), &refusal, "%.200s", asJSON(command))
	}
	assert.Equal(t, before, result(t.Context(), c.Database(), document("find", "c")))
}

// A message with a valid header and a bad body gets an error. The next message on the same
// connection must still get a reply.
func TestConnectionSurvivesAMalformedMessage(t *testing.T) {
	conn, err := net.Dial("tcp", startFront(t, testcluster.Start(t, 1)))
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(testcluster.Timeout)))

	// send sends an OP_MSG with the given body and returns the reply. Requests and replies have the
	// same format, so encodeReply can build the header. Only its first field, the length, needs
	// fixing.
	send := func(body []byte) bson.D {
		header := encodeReply(opMsg, 0, bson.D{})[:headerBytes]
		little.PutUint32(header, uint32(headerBytes+len(body)))
		_, err := conn.Write(append(header, body...))
		require.NoError(t, err)

		_, err = io.ReadFull(conn, header)
		require.NoError(t, err)
		replyBody := make([]byte, little.Uint32(header)-headerBytes)
		_, err = io.ReadFull(conn, replyBody)
		require.NoError(t, err)
		reply, err := parseMessage(opMsg, replyBody)
		require.NoError(t, err)
		return reply
	}
	ping := encodeReply(opMsg, 0, document("ping", 1))[headerBytes:]
	for _, body := range [][]byte{
		ping[:4],                        // only the flags
		ping[:len(ping)-1],              // a truncated document
		slices.Concat(ping, []byte{7}),  // a second section of an unknown kind
		make([]byte, maxMessageBytes+9), // too large, so the front must skip its last bytes
	} {
		assert.Equal(t, 0.0, field(send(body), "ok"), "%.40x", body)
		assert.Equal(t, 1.0, field(send(ping), "ok"), "the next message")
	}
}

// A small command can make many documents large. The front must give up at the size limit of a
// transaction instead of first building all the documents. The last one can't be updated, so its
// error would show that the front got that far.
func TestUpdateStopsAtTheSizeOfATransaction(t *testing.T) {
	const textBytes = maxDocumentBytes / 2
	c := newCollection(t)
	docs := slices.Repeat([]any{bson.D{}}, maxChangedBytes/textBytes+1)
	_, err := c.InsertMany(t.Context(), append(docs, document("_id", true, "a", 1))) // true sorts after an ObjectID
	require.NoError(t, err)
	_, err = c.UpdateMany(t.Context(), bson.D{}, document("$set", document("a.b", strings.Repeat("x", textBytes))))
	assert.ErrorContains(t, err, "the transaction is too large")
}

// Package bson's decoder reads these elements differently than their lengths suggest.
const (
	// The value has 7 bytes, but its second length is 0, so the other 3 bytes become a MinKey.
	elementInOldBinary = "\x05b\x00\x07\x00\x00\x00\x02\x00\x00\x00\x00\xffk\x00"
	// The document's last byte ends the name of a null, so the document itself never ends.
	unterminatedDocument = "\x03\x00\x06\x00\x00\x00\x0a\x00"
)

// rawDocument returns a BSON document that consists of the given encoded elements.
func rawDocument(elements []byte) bson.Raw {
	const overhead = 5 // the length and the terminating zero
	length := little.AppendUint32(nil, uint32(len(elements)+overhead))
	return slices.Concat(length, elements, []byte{0})
}

// An element that checkDocument doesn't see could have any type and any depth.
func TestDocumentCannotHideElements(t *testing.T) {
	for _, element := range []string{elementInOldBinary, unterminatedDocument} {
		assert.Error(t, checkDocument(rawDocument([]byte(element)), maxDepth), "%q", element)
	}
}
