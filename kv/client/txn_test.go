// Tests of what a transaction reads and writes, and of what a commit costs. The cluster and the
// helpers begin, get, set and put are in txn_cluster_test.go.

package client_test

import (
	"errors"
	"fmt"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

// modes holds all commit modes, keyed by subtest name.
var modes = map[string]client.CommitMode{
	"one phase":    client.OnePhase,
	"async commit": client.AsyncCommit,
	"two phases":   client.TwoPhase,
}

func TestTransactionIsVisibleAtOnceInAllRegions(t *testing.T) {
	for name, mode := range modes {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
				c := cluster.connect(&link{})
				before := begin(t, c)
				txn := begin(t, c)
				txn.Mode = mode
				require.NoError(t, set(txn, "a", "1", "z", "2"))
				assert.Equal(t, "1", get(t, txn, "a"), "its own write")
				assert.Equal(t, "none", get(t, begin(t, c), "a"), "before the commit")
				require.NoError(t, txn.Commit(t.Context()))
				after := begin(t, c)
				assert.Equal(t, "1", get(t, after, "a"))
				assert.Equal(t, "2", get(t, after, "z"))
				assert.Equal(t, "none", get(t, before, "z"), "the snapshot of a transaction that began before")
			})
		})
	}
}

func TestSecondOfTwoConflictingTransactionsFails(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		first, second := begin(t, c), begin(t, c)
		require.NoError(t, set(first, "a", "first", "z", "first"))
		require.NoError(t, set(second, "z", "second", "b", "second"))
		require.NoError(t, first.Commit(t.Context()))
		var conflict *txn.WriteConflictError
		require.ErrorAs(t, second.Commit(t.Context()), &conflict)
		assert.Equal(t, "z", string(conflict.Key))
		after := begin(t, c)
		assert.Equal(t, "first", get(t, after, "z"))
		assert.Equal(t, "none", get(t, after, "b"))
	})
}

func TestRunRepeatsConflictingTransactions(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		const clients, each = 5, 4
		count := func(txn *client.Txn) error { return increment(t, txn, "count") }
		var all sync.WaitGroup
		for range clients {
			all.Go(func() {
				for range each {
					assert.NoError(t, c.Run(t.Context(), count))
				}
			})
		}
		all.Wait()
		assert.Equal(t, fmt.Sprint(clients*each), get(t, begin(t, c), "count"))
	})
}

// increment adds 1 to the number stored under key.
func increment(t *testing.T, txn *client.Txn, key string) error {
	value, _, err := txn.Get(t.Context(), []byte(key))
	if err != nil {
		return err
	}
	n, _ := strconv.Atoi(string(value))
	return txn.Set([]byte(key), fmt.Append(nil, n+1))
}

func TestRunReturnsTheErrorOfItsFunctionAndWritesNothing(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		broke := errors.New("not enough money")
		err := c.Run(t.Context(), func(txn *client.Txn) error {
			require.NoError(t, txn.LockKeys(t.Context(), []byte("b")))
			require.NoError(t, set(txn, "a", "1"))
			return broke
		})
		require.ErrorIs(t, err, broke)
		assert.Equal(t, "none", get(t, begin(t, c), "a"))
		require.NoError(t, c.Close()) // Close waits until the locks are released
		assert.Empty(t, cluster.locks())
	})
}

// The costs of a write-only transaction: round trips the client waits for, requests to stores
// (including background requests), timestamps, and log entries.
func TestCostsOfATransaction(t *testing.T) {
	oneKey := []string{"a"}
	oneRegion := []string{"a", "b", "c", "d"}
	twoRegions := []string{"a", "b", "x", "y"}
	type costs struct{ roundTrips, requests, timestamps, entries int }
	for _, c := range []struct {
		name string
		keys []string
		mode client.CommitMode
		want costs // round trips, requests, timestamps, log entries
	}{
		{"one key", oneKey, client.TwoPhase, costs{2, 2, 2, 2}},
		{"one region", oneRegion, client.TwoPhase, costs{2, 2, 2, 2}},
		{"two regions", twoRegions, client.TwoPhase, costs{2, 4, 2, 4}},
		{"one key", oneKey, client.AsyncCommit, costs{1, 2, 2, 2}},
		{"one region", oneRegion, client.AsyncCommit, costs{1, 2, 2, 2}},
		{"two regions", twoRegions, client.AsyncCommit, costs{1, 4, 2, 4}},
		{"one key", oneKey, client.OnePhase, costs{1, 1, 2, 1}},
		{"one region", oneRegion, client.OnePhase, costs{1, 1, 2, 1}},
		{"two regions", twoRegions, client.OnePhase, costs{1, 4, 2, 4}}, // becomes an async commit
	} {
		t.Run(nameOf(c.mode)+"/"+c.name, func(t *testing.T) {
			inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
				l := &link{}
				kv := cluster.connect(l)

				// Warm up so that the client and the stores know the regions. Wait for the locks to
				// be released, then reset the counters.
				put(t, kv, "a", "old", "x", "old")
				time.Sleep(time.Second)
				cluster.set(func() { cluster.allTS, cluster.entries = 0, 0 })
				before := l.sent.Load()

				start := time.Now()
				require.NoError(t, kv.Run(t.Context(), func(txn *client.Txn) error {
					txn.Mode = c.mode
					for _, key := range c.keys {
						require.NoError(t, set(txn, key, "new"))
					}
					return nil
				}))
				got := costs{roundTrips: int(time.Since(start) / latency)}
				time.Sleep(time.Second) // wait for the background requests
				got.requests = int(l.sent.Load() - before)
				cluster.set(func() {
					got.timestamps = cluster.allTS
					got.entries = cluster.entries
				})
				assert.Equal(t, c.want, got)
			})
		})
	}
}

func nameOf(mode client.CommitMode) string {
	for name, m := range modes {
		if m == mode {
			return name
		}
	}
	return ""
}

func TestAllMergesTheTransactionsOwnWrites(t *testing.T) {
	inVirtualTime(t, []string{"c", "e"}, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		put(t, c, "a", "1", "b", "2", "d", "4", "e", "5", "f", "6")
		txn := begin(t, c)
		require.NoError(t, set(txn, "0", "new", "b", "changed", "z", "new"))
		require.NoError(t, txn.Delete([]byte("d")))
		require.NoError(t, txn.Delete([]byte("none")))
		require.NoError(t, txn.LockKeys(t.Context(), []byte("e"), []byte("g")))

		list := func(opts client.ScanOptions) (text string) {
			for pair, err := range txn.All(t.Context(), opts) {
				require.NoError(t, err)
				text += fmt.Sprintf("%s=%s ", pair.Key, pair.Value)
			}
			return text
		}
		assert.Equal(t, "0=new a=1 b=changed e=5 f=6 z=new ", list(client.ScanOptions{}))
		assert.Equal(t, "z=new f=6 e=5 b=changed a=1 0=new ", list(client.ScanOptions{Reverse: true}))
		assert.Equal(t, "b= e= ", list(client.ScanOptions{Start: []byte("b"), End: []byte("f"), KeyOnly: true}))
		assert.Equal(t, "e=5 b=changed ", list(client.ScanOptions{Start: []byte("f"), End: []byte("b"), Reverse: true}))

		// The caller may stop after the first pair.
		for pair, err := range txn.All(t.Context(), client.ScanOptions{}) {
			require.NoError(t, err)
			assert.Equal(t, "0", string(pair.Key))
			break
		}
		txn.Rollback()
	})
}

// The prewrite of the primary, a, is delayed. A reader encounters the lock on x and finds no trace
// of the transaction on a. The lock on x has not expired, so the reader must not roll the writer
// back.
func TestReaderWaitsForAPrimaryThatIsNotLockedYet(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		slow := &link{arrives: func(req any) bool {
			if prewrite, ok := req.(*kvrpcpb.PrewriteRequest); ok && string(prewrite.Mutations[0].Key) == "a" {
				time.Sleep(5 * latency)
			}
			return true
		}}
		txn := begin(t, cluster.connect(slow))
		require.NoError(t, set(txn, "a", "1", "x", "1"))
		committed := make(chan error)
		go func() { committed <- txn.Commit(t.Context()) }()
		time.Sleep(2 * latency) // now x is locked, but a is not
		_ = get(t, begin(t, cluster.connect(&link{})), "x")
		assert.NoError(t, <-committed, "the reader has rolled the transaction back")
	})
}

// Two transactions lock a. Transaction late begins first but requests the lock second. It waits
// until early has committed, then sees the value early wrote and commits without a conflict.
func TestLockedKeyCannotConflict(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		put(t, c, "a", "1")
		late, early := begin(t, c), begin(t, c)
		require.NoError(t, early.LockKeys(t.Context(), []byte("a"), []byte("z")))
		require.NoError(t, set(early, "a", "2"))
		var waitEnded atomic.Bool
		locked := make(chan error)
		go func() {
			err := late.LockKeys(t.Context(), []byte("a"))
			waitEnded.Store(true)
			locked <- err
		}()
		time.Sleep(15 * time.Second) // heartbeats keep the locks alive
		assert.False(t, waitEnded.Load())
		require.NoError(t, early.Commit(t.Context()))
		require.NoError(t, <-locked)
		assert.Equal(t, "2", get(t, late, "a"), "the newest value, although it is newer than the transaction")
		require.NoError(t, increment(t, late, "a"))
		require.NoError(t, late.Commit(t.Context()))
		assert.Equal(t, "3", get(t, begin(t, c), "a"))
	})
}

// The holder has locked a, and the writer has locked b. The writer tries to commit a write to a
// while the holder is waiting for b. The writer must fail, and the holder must acquire b and
// commit.
func TestCommitDoesNotTakeTheLockOfALiveTransaction(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		holder, writer := begin(t, c), begin(t, c)
		require.NoError(t, holder.LockKeys(t.Context(), []byte("a")))
		require.NoError(t, writer.LockKeys(t.Context(), []byte("b")))
		require.NoError(t, set(writer, "a", "writer"))
		failed := make(chan error, 1)
		go func() { failed <- writer.Commit(t.Context()) }()
		assert.NoError(t, holder.LockKeys(t.Context(), []byte("b")), "the lock of the waiting commit expires")
		assert.NoError(t, holder.Commit(t.Context()))
		assert.Error(t, <-failed)
	})
}

func TestDeadlockEndsOneTransaction(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		one, two := begin(t, c), begin(t, c)
		require.NoError(t, one.LockKeys(t.Context(), []byte("a")))
		require.NoError(t, two.LockKeys(t.Context(), []byte("b")))

		// Each transaction requests the key that the other has locked.
		done := make(chan error)
		for txn, key := range map[*client.Txn]string{one: "b", two: "a"} {
			go func() {
				err := txn.LockKeys(t.Context(), []byte(key))
				txn.Rollback()
				done <- err
			}()
		}
		assert.ErrorIs(t, errors.Join(<-done, <-done), client.ErrDeadlock)
	})
}

func TestCloseWhileTransactionsCommit(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		var all sync.WaitGroup
		for id := range 20 {
			all.Go(func() {
				var err error
				for err == nil {
					err = c.Run(t.Context(), func(txn *client.Txn) error {
						return set(txn, fmt.Sprint("a", id), "", fmt.Sprint("x", id), "")
					})
				}
				assert.ErrorIs(t, err, client.ErrClosed)
			})
		}
		time.Sleep(5 * latency)
		start := time.Now()
		require.NoError(t, c.Close())
		assert.Less(t, time.Since(start), 10*latency,
			"it waits for the transactions that have committed, not for new ones")
		all.Wait()
	})
}

// Each request takes a second, and the release takes longer than both timeouts.
func TestCloseWaitsWhileLocksAreBeingReleased(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *client.Txn){
		"commit":   func(t *testing.T, txn *client.Txn) { require.NoError(t, txn.Commit(t.Context())) },
		"rollback": func(_ *testing.T, txn *client.Txn) { txn.Rollback() },
	} {
		t.Run(name, func(t *testing.T) {
			const regions = 200
			var bounds []string
			var keys [][]byte
			for i := range regions {
				bounds = append(bounds, fmt.Sprintf("k%03d", i))
				keys = append(keys, []byte(bounds[i]))
			}
			inVirtualTime(t, bounds, func(t *testing.T, cluster *txnCluster) {
				c := cluster.connect(&link{arrives: func(req any) bool {
					switch req.(type) {
					case *kvrpcpb.CommitRequest, *kvrpcpb.BatchRollbackRequest:
						time.Sleep(time.Second)
					}
					return true
				}})
				txn := begin(t, c)
				require.NoError(t, txn.LockKeys(t.Context(), keys...))
				end(t, txn)
				start := time.Now()
				require.NoError(t, c.Close())
				assert.Greater(t, time.Since(start), client.DefaultTimeout)
				assert.Zero(t, len(cluster.locks()))
			})
		})
	}
}

func TestCloseGivesUpIfNoLockIsReleased(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{arrives: func(req any) bool {
			_, isCommit := req.(*kvrpcpb.CommitRequest)
			return !isCommit
		}})
		put(t, c, "a", "1", "z", "1")
		start := time.Now()
		require.NoError(t, c.Close())
		assert.InDelta(t, 2*time.Second, time.Since(start), float64(latency))
	})
}

func TestTransactionThatHasEndedRefusesAllCalls(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		txn := begin(t, cluster.connect(&link{}))
		txn.Rollback()
		txn.Rollback()
		_, _, err := txn.Get(t.Context(), []byte("a"))
		assert.ErrorIs(t, err, client.ErrTxnEnded)
		assert.ErrorIs(t, txn.Set([]byte("a"), nil), client.ErrTxnEnded)
		assert.ErrorIs(t, txn.LockKeys(t.Context(), []byte("a")), client.ErrTxnEnded)
		assert.ErrorIs(t, txn.Commit(t.Context()), client.ErrTxnEnded)
		for _, err := range txn.All(t.Context(), client.ScanOptions{}) {
			assert.ErrorIs(t, err, client.ErrTxnEnded)
		}
	})
}

func TestTransactionThatHasEndedStartsNoHeartbeats(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		txn := begin(t, cluster.connect(&link{}))
		txn.Rollback()
		require.ErrorIs(t, txn.LockKeys(t.Context(), []byte("a")), client.ErrTxnEnded)
		time.Sleep(time.Minute)
		var stacks strings.Builder
		require.NoError(t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		assert.False(t, strings.Contains(stacks.String(), "sendHeartbeats"), "a goroutine is sending heartbeats")
	})
}

func TestRepeatedScanFindsAKeyThatWasSetBeforeItsFirst(t *testing.T) {
	for key, reverse := range map[string]bool{"a": false, "z": true} {
		inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
			txn := begin(t, cluster.connect(&link{}))
			defer txn.Rollback()
			for _, want := range []string{"m", key} {
				require.NoError(t, set(txn, want, "v"))
				first, err := txn.Scan(t.Context(), client.ScanOptions{Reverse: reverse}, 1)
				require.NoError(t, err)
				assert.Equal(t, want, string(first[0].Key))
			}
		})
	}
}

func TestRepeatedScanFindsAKeyThatWasLockedBeforeItsFirst(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		put(t, c, "m", "v")
		txn := begin(t, c)
		defer txn.Rollback()
		_, err := txn.Scan(t.Context(), client.ScanOptions{}, 1)
		require.NoError(t, err)
		put(t, c, "a", "v")
		require.True(t, client.IsConflict(txn.LockKeys(t.Context(), []byte("a"))), "the scan has missed the key")
		first, err := txn.Scan(t.Context(), client.ScanOptions{}, 1)
		require.NoError(t, err)
		assert.Equal(t, "a", string(first[0].Key))
	})
}

func TestScanOfAnInvertedRangeIsRefused(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		txn := begin(t, c)
		defer txn.Rollback()
		low, high := []byte("a"), []byte("z")
		for _, opts := range []client.ScanOptions{{Start: high, End: low}, {Start: low, End: high, Reverse: true}} {
			_, err := txn.Scan(t.Context(), opts, 10)
			assert.ErrorIs(t, err, client.ErrRefused, "a transaction, %+v", opts)
			_, err = c.Raw().Scan(t.Context(), opts, 10)
			assert.ErrorIs(t, err, client.ErrRefused, "raw pairs, %+v", opts)
		}
		_, err := txn.Scan(t.Context(), client.ScanOptions{Start: low, End: low}, 10)
		assert.NoError(t, err, "an empty range")
	})
}
