// Tests of transactions under faults. A client dies in the middle of a commit while other clients
// are using its keys, or regions split and leaders change during a commit.

package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// crashKeys span the three regions of eachRequest's cluster, which is split at g and p.
var crashKeys = []string{"a", "b", "h", "x"}

// setAll sets all crashKeys to the same value.
func setAll(t *testing.T, txn *client.Txn, value string) {
	t.Helper()
	for _, key := range crashKeys {
		require.NoError(t, set(txn, key, value))
	}
}

// readAll returns the value of the crashKeys, which must all have the same value.
func readAll(t *testing.T, txn *client.Txn) string {
	t.Helper()
	value := get(t, txn, crashKeys[0])
	for _, key := range crashKeys[1:] {
		assert.Equal(t, value, get(t, txn, key), "the transaction is visible in part, on %s or on %s",
			key, crashKeys[0])
	}
	return value
}

// eachRequest calls test in each commit mode with request = 1, 2, ..., each time on a new cluster.
// test injects a fault at that request in a commit and reports whether the commit sent that many
// requests. When it reports false, eachRequest moves on to the next mode.
func eachRequest(
	t *testing.T, test func(t *testing.T, cluster *txnCluster, mode client.CommitMode, request int64) (reached bool),
) {
	for name, mode := range modes {
		reached := true
		for request := int64(1); reached; request++ {
			inVirtualTime(t, []string{"g", "p"}, func(t *testing.T, cluster *txnCluster) {
				reached = test(t, cluster, mode, request)
			})
			require.Less(t, request, int64(100), name) // no commit needs that many requests
		}
	}
}

// A client changes all keys from "old" to "new" and dies at one of its requests. Other clients must
// always see the same value for all keys and must be able to write them afterwards.
func TestOthersFinishTheTransactionOfADeadClient(t *testing.T) {
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("request lost=%v", lost), func(t *testing.T) {
			eachRequest(t, func(t *testing.T, cluster *txnCluster, mode client.CommitMode, request int64) bool {
				others := cluster.connect(&link{})
				first := begin(t, others)
				setAll(t, first, "old")
				require.NoError(t, first.Commit(t.Context()))

				// The client dies during its commit while other clients are reading.
				l := &link{last: request, dropsLast: lost}
				txn := begin(t, cluster.connect(l))
				txn.Mode = mode
				setAll(t, txn, "new")
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				var readers sync.WaitGroup
				readers.Go(func() {
					for range 10 {
						readAll(t, begin(t, others))
					}
				})
				err := txn.Commit(ctx)
				readers.Wait()

				// The values match the result of Commit. ErrUndetermined allows either value.
				value := readAll(t, begin(t, others))
				what := fmt.Sprintf("%s, request %d, error %v", nameOf(mode), request, err)
				switch {
				case err == nil:
					assert.Equal(t, "new", value, what)
				case !errors.Is(err, client.ErrUndetermined):
					assert.Equal(t, "old", value, what)
				}

				// The dead client's locks don't block a later transaction.
				last := begin(t, others)
				setAll(t, last, "last")
				require.NoError(t, last.Commit(t.Context()), what)
				assert.Equal(t, "last", readAll(t, begin(t, others)), what)
				time.Sleep(time.Second) // the commit releases its locks in the background
				assert.Empty(t, cluster.locks(), what)
				return l.sent.Load() >= request
			})
		})
	}
}

// A client dies between two steps of a commit. The primary is a; x is in another region.
func TestOutcomeDependsOnTheLastStepOfADeadClient(t *testing.T) {
	isPrewrite := func(req any) bool { return isA[*kvrpcpb.PrewriteRequest](req) }
	isForPrimary := func(req any) bool {
		switch req := req.(type) {
		case *kvrpcpb.PrewriteRequest:
			return string(req.Mutations[0].Key) == "a"
		case *kvrpcpb.CommitRequest:
			return string(req.Keys[0]) == "a"
		}
		return false
	}
	kinds := []string{"optimistic", "async", "pessimistic"}
	for _, dies := range []struct {
		after   string
		arrives func(req any) bool // selects the requests the client sends before it dies
		want    []string           // what other clients read afterwards, for each element of kinds
	}{
		{
			after:   "the prewrite of the primary",
			arrives: func(req any) bool { return isPrewrite(req) && isForPrimary(req) },
			want:    []string{"old", "old", "old"},
		},
		{
			after:   "the prewrite of the secondary",
			arrives: isPrewrite,
			want:    []string{"old", "new", "old"},
		},
		{
			after:   "the commit of the primary",
			arrives: func(req any) bool { return isPrewrite(req) || isForPrimary(req) },
			want:    []string{"new", "new", "new"},
		},
	} {
		for i, kind := range kinds {
			t.Run(kind+" transaction, after "+dies.after, func(t *testing.T) {
				inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
					others := cluster.connect(&link{})
					l := &link{}
					put(t, others, "a", "old", "x", "old")
					time.Sleep(time.Second) // the put releases its locks in the background
					txn := begin(t, cluster.connect(l))
					txn.Mode = client.TwoPhase
					if kind == "async" {
						txn.Mode = client.AsyncCommit
					}
					if kind == "pessimistic" {
						require.NoError(t, txn.LockKeys(t.Context(), []byte("a"), []byte("x")))
					}
					require.NoError(t, set(txn, "a", "new", "x", "new"))
					l.arrives = dies.arrives
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					defer cancel()
					_ = txn.Commit(ctx) // the dead client never learns the outcome

					reader := begin(t, others)
					assert.Equal(t, dies.want[i], get(t, reader, "x"))
					assert.Equal(t, dies.want[i], get(t, reader, "a"))
					put(t, others, "a", "next", "x", "next")
				})
			})
		}
	}
}

// isA reports whether value has type T.
func isA[T any](value any) bool {
	_, ok := value.(T)
	return ok
}

func TestCommitSurvivesASplitAndANewLeaderAtEachRequest(t *testing.T) {
	eachRequest(t, func(t *testing.T, cluster *txnCluster, mode client.CommitMode, request int64) bool {
		l := &link{}
		c := cluster.connect(l)
		readAll(t, begin(t, c)) // so that the client knows the regions
		before := l.sent.Load()
		l.at = before + request
		l.event = func() {
			// The new regions get IDs 10 and 11. Then stores 2 and 3 become leaders.
			cluster.split(string(txnKey("aa")), 10)
			cluster.split(string(txnKey("j")), 11)
			cluster.transfer("b", 2)
			cluster.transfer("x", 3)
		}
		txn := begin(t, c)
		txn.Mode = mode
		setAll(t, txn, "new")
		require.NoError(t, txn.Commit(t.Context()))
		time.Sleep(time.Second) // the commit releases its locks in the background
		assert.Empty(t, cluster.locks())
		lastOfCommit := l.sent.Load()
		assert.Equal(t, "new", readAll(t, begin(t, c)))
		return lastOfCommit >= l.at
	})
}

func TestLongTransactionKeepsItsLocksAndADeadOneLosesThem(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		others := cluster.connect(&link{})
		var dead atomic.Bool
		txn := begin(t, cluster.connect(&link{arrives: func(any) bool { return !dead.Load() }}))
		require.NoError(t, txn.LockKeys(t.Context(), []byte("a"), []byte("z")))

		// While the client is running, its heartbeats keep the locks alive, so another transaction
		// times out.
		time.Sleep(10 * time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		waiter := begin(t, others)
		require.Error(t, waiter.LockKeys(ctx, []byte("z")))
		waiter.Rollback()

		// The client dies. Its locks expire 10 seconds after the last heartbeat.
		dead.Store(true)
		start := time.Now()
		next := begin(t, others)
		require.NoError(t, next.LockKeys(t.Context(), []byte("z")))
		assert.Less(t, time.Since(start), 15*time.Second)
		next.Rollback()

		// The client was only cut off. It comes back but can't commit without its locks.
		dead.Store(false)
		require.NoError(t, set(txn, "a", "late", "z", "late"))
		err := txn.Commit(t.Context())
		assert.True(t, client.IsConflict(err), "want a conflict, got %v", err)
		assert.Equal(t, "none", get(t, begin(t, others), "z"))
	})
}

// The client's heartbeats are lost. During the first run, another client waits for the lock to
// expire and writes 10. The first run therefore can't commit, and a later run increments 10 to 11.
func TestRunBeginsAgainAfterItsLockHasExpired(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{arrives: func(req any) bool { return !isA[*kvrpcpb.TxnHeartBeatRequest](req) }})
		runs := 0
		require.NoError(t, c.Run(t.Context(), func(txn *client.Txn) error {
			require.NoError(t, txn.LockKeys(t.Context(), []byte("count")))
			runs++
			if runs == 1 {
				put(t, cluster.connect(&link{}), "count", "10")
			}
			return increment(t, txn, "count")
		}))
		assert.Equal(t, "11", get(t, begin(t, c), "count"))
	})
}

func TestCommitIsUndeterminedIfItsLeaderStepsDown(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		cluster.afterWrite = func() error {
			clear(cluster.leaders) // there is no leader now, so no retry can learn the outcome
			return &region.UndeterminedError{}
		}
		txn := begin(t, cluster.connect(&link{}))
		require.NoError(t, set(txn, "a", "1"))
		assert.ErrorIs(t, txn.Commit(t.Context()), client.ErrUndetermined)
	})
}

// Committing the primary succeeds, but the response is lost. The client retries the commit and gets
// an error. It must not roll back the other keys because of that error.
func TestTransactionStaysAtomicIfARepeatedCommitFails(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		commits := 0
		writer := cluster.connect(&link{answer: func(reply any) error {
			commit, ok := reply.(*kvrpcpb.CommitResponse)
			if !ok || commit.GetRegionError() != nil {
				return nil
			}
			commits++
			if commits == 1 {
				return errDead // the primary is committed
			}
			commit.Error = &kvrpcpb.KeyError{Abort: "engine: corrupt data"}
			return nil
		}})
		txn := begin(t, writer)
		txn.Mode = client.TwoPhase
		setAll(t, txn, "new")
		assert.ErrorIs(t, txn.Commit(t.Context()), client.ErrUndetermined)
		require.NoError(t, writer.Close()) // Close waits for the transaction's background work
		assert.Equal(t, "new", readAll(t, begin(t, cluster.connect(&link{}))))
	})
}

// A client reads keys at a future timestamp. In a fast commit (async or one-phase), a store chooses
// a commit timestamp above all reads of the key. That timestamp would also be in the future, and
// the next transaction would miss the write, so the key's store refuses the fast commit. Whether
// one store refuses or both do, the commit must fall back to two phases, and the next reader must
// see both writes. Key a is the primary.
func TestFallbackToTwoPhasesCommitsAboveAReadOfTheFuture(t *testing.T) {
	for _, readAhead := range [][]string{{"a"}, {"x"}, {"a", "x"}} {
		inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
			c := cluster.connect(&link{})
			cluster.transfer("a", 1)
			cluster.transfer("x", 2)
			future := cluster.connect(&link{arrives: func(req any) bool {
				inFiveSeconds := uint64(time.Now().Add(5*time.Second).UnixMilli()) << logicalBits
				req.(*kvrpcpb.BatchGetRequest).Version = inFiveSeconds
				return true
			}})
			for _, key := range readAhead {
				get(t, begin(t, future), key)
			}

			put(t, c, "a", "new", "x", "new")
			reader := begin(t, c)
			assert.Equal(t, "new", get(t, reader, "a"), "after reads of %v in the future", readAhead)
			assert.Equal(t, "new", get(t, reader, "x"), "after reads of %v in the future", readAhead)
		})
	}
}
