// Transaction and snapshot options in the unmodified client.

package interop_test

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tikverr "github.com/tikv/client-go/v2/error"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/tikv"
	"github.com/tikv/client-go/v2/tikvrpc"
	"github.com/tikv/client-go/v2/tikvrpc/interceptor"
	"github.com/tikv/client-go/v2/txnkv/transaction"
	"github.com/tikv/client-go/v2/txnkv/txnsnapshot"

	launcher "tinykv/kv/tests/interop/_launcher"
)

func TestTransactionOptions(t *testing.T) {
	cluster := startCluster(t)
	store := transactional(t, cluster.SchedulerAddr())
	// This test runs before the splits, while there is only one region and thus one leader.
	t.Run("lost quorum", func(t *testing.T) { testCommitWithoutQuorum(t, cluster, store) })
	_, err := store.SplitRegions(t.Context(),
		keysOf("scan/c", "scan/e", "delete/c", "destroy/c", "large/2"), noScatter, nil)
	check(t, err)
	for name, test := range map[string]func(*testing.T, *tikv.KVStore){
		"wait times":     testLockWaitTimes,
		"lock if exists": testLockOnlyIfExists,
		"fair locking":   testFairLocking,
		"insert":         testInsert,
		"assertion":      testAssertion,
		"reverse scan":   testReverseScan,
		"kinds of reads": testKindsOfReads,
		"delete ranges":  testDeleteRanges,
		"large":          testLargeTransaction,
	} {
		t.Run(name, func(t *testing.T) { test(t, store) })
	}
}

// The leader proposes the commit while its followers are paused, so it steps down without learning
// the outcome. The commit may still take effect, so the client must not report a failure.
func testCommitWithoutQuorum(t *testing.T, cluster *launcher.Cluster, store *tikv.KVStore) {
	followers := othersOf(cluster, leaderOf(t, cluster))
	var paused atomic.Bool
	// The followers are paused while the first commit request is in flight.
	pauseDuringCommit := func(next interceptor.RPCInterceptorFunc) interceptor.RPCInterceptorFunc {
		return func(target string, req *tikvrpc.Request) (*tikvrpc.Response, error) {
			if req.Type != tikvrpc.CmdCommit || paused.Swap(true) {
				return next(target, req)
			}
			req.MaxExecutionDurationMs = 2000
			for _, id := range followers {
				assert.NoError(t, cluster.Pause(id))
			}
			response, err := next(target, req)
			for _, id := range followers {
				assert.NoError(t, cluster.Resume(id))
			}
			return response, err
		}
	}
	txn := begin(t, store)
	txn.SetRPCInterceptor(interceptor.NewRPCInterceptor("pause", pauseDuringCommit))
	check(t, txn.Set([]byte("quorum"), []byte("new")))
	assert.NoError(t, txn.Commit(t.Context()))
	assert.Equal(t, "new", get(t, begin(t, store), "quorum"))
}

// beginPessimistic returns a pessimistic transaction and lock options with the given wait time in
// milliseconds.
func beginPessimistic(t *testing.T, store *tikv.KVStore, wait int64) (*transaction.KVTxn, *kv.LockCtx) {
	txn := begin(t, store)
	txn.SetPessimistic(true)
	return txn, kv.NewLockCtx(txn.StartTS(), wait, time.Now())
}

// A transaction encounters another transaction's lock. It must fail immediately if it asks not to
// wait, and time out if it waits for 100 ms. The same is true with fair locking (see
// testFairLocking), which client-go calls "aggressive locking".
func testLockWaitTimes(t *testing.T, store *tikv.KVStore) {
	holder, lock := beginPessimistic(t, store, kv.LockNoWait)
	check(t, holder.LockKeys(t.Context(), lock, []byte("wait")))
	for wait, want := range map[int64]error{
		kv.LockNoWait: tikverr.ErrLockAcquireFailAndNoWaitSet,
		100:           tikverr.ErrLockWaitTimeout,
	} {
		for _, fair := range []bool{false, true} {
			txn, lock := beginPessimistic(t, store, wait)
			if fair {
				txn.StartAggressiveLocking()
			}
			assert.ErrorIs(t, txn.LockKeys(t.Context(), lock, []byte("wait")), want, "fair locking: %v", fair)
		}
	}
	check(t, holder.Rollback())
}

// With LockOnlyIfExists, a request for a missing key doesn't take a lock, so another transaction
// can lock that key without waiting.
func testLockOnlyIfExists(t *testing.T, store *tikv.KVStore) {
	commitPairs(t, store, "exists/yes", "1")
	txn, lock := beginPessimistic(t, store, kv.LockNoWait)
	lock.InitReturnValues(2)
	lock.LockOnlyIfExists = true
	check(t, txn.LockKeys(t.Context(), lock, []byte("exists/yes")))
	check(t, txn.LockKeys(t.Context(), lock, []byte("exists/no")))
	assert.Equal(t, "1", string(lock.Values["exists/yes"].Value))

	other, lock := beginPessimistic(t, store, kv.LockNoWait)
	lock.InitCheckExistence(1)
	check(t, other.LockKeys(t.Context(), lock, []byte("exists/no")))
	assert.Equal(t, map[string]kv.ReturnedValue{"exists/no": {}}, lock.Values)
	check(t, txn.Commit(t.Context()))
	check(t, other.Commit(t.Context()))
}

// A fair lock succeeds even though the key has a version newer than the transaction, and it reports
// that version's timestamp. The transaction locks the key again at a later timestamp and commits.
func testFairLocking(t *testing.T, store *tikv.KVStore) {
	txn, lock := beginPessimistic(t, store, kv.LockAlwaysWait)
	commitPairs(t, store, "fair", "1")
	txn.StartAggressiveLocking()
	check(t, txn.LockKeys(t.Context(), lock, []byte("fair")))
	assert.Greater(t, lock.MaxLockedWithConflictTS, txn.StartTS())
	txn.RetryAggressiveLocking(t.Context())
	laterLock := kv.NewLockCtx(begin(t, store).StartTS(), kv.LockAlwaysWait, time.Now())
	check(t, txn.LockKeys(t.Context(), laterLock, []byte("fair")))
	txn.DoneAggressiveLocking(t.Context())
	check(t, txn.Set([]byte("fair"), []byte("2")))
	check(t, txn.Commit(t.Context()))
	assert.Equal(t, "2", get(t, begin(t, store), "fair"))
}

// The second insert of a key fails: when an optimistic transaction commits, or when a pessimistic
// one locks the key.
func testInsert(t *testing.T, store *tikv.KVStore) {
	insert := func(txn *transaction.KVTxn) *transaction.KVTxn {
		check(t, txn.GetMemBuffer().SetWithFlags([]byte("insert"), []byte("1"), kv.SetPresumeKeyNotExists))
		return txn
	}
	check(t, insert(begin(t, store)).Commit(t.Context()))
	assert.ErrorAs(t, insert(begin(t, store)).Commit(t.Context()), new(*tikverr.ErrKeyExist))
	txn, lock := beginPessimistic(t, store, kv.LockNoWait)
	assert.ErrorAs(t, insert(txn).LockKeys(t.Context(), lock, []byte("insert")), new(*tikverr.ErrKeyExist))
}

func testAssertion(t *testing.T, store *tikv.KVStore) {
	txn := begin(t, store)
	txn.SetAssertionLevel(kvrpcpb.AssertionLevel_Strict)
	check(t, txn.GetMemBuffer().SetWithFlags([]byte("assert"), []byte("1"), kv.SetAssertExist))
	assert.ErrorAs(t, txn.Commit(t.Context()), new(*tikverr.ErrAssertionFailed))
}

// keysBackwards returns the keys with the prefix name+"/" in reverse order, with the prefix
// removed.
func keysBackwards(t *testing.T, snapshot *txnsnapshot.KVSnapshot, name string) (keys []string) {
	snapshot.SetKeyOnly(true)
	it, err := snapshot.IterReverse([]byte(name+"0"), []byte(name+"/")) // "0" follows "/"
	for ; err == nil && it.Valid(); err = it.Next() {
		keys = append(keys, strings.TrimPrefix(string(it.Key()), name+"/"))
	}
	check(t, err)
	return keys
}

// The scan fetches two keys at a time and crosses the region boundaries at scan/e and scan/c. It
// encounters a dead client's locks, which expire after 100 ms, and must not see that client's
// writes.
func testReverseScan(t *testing.T, store *tikv.KVStore) {
	commitPairs(t, store, "scan/a", "1", "scan/b", "1", "scan/c", "1", "scan/c\x00", "1", "scan/d", "1", "scan/e", "1")
	prewriteOnly(t, store, 100, "scan/b", "scan/f")
	snapshot := begin(t, store).GetSnapshot()
	snapshot.SetScanBatchSize(2)
	assert.Equal(t, []string{"e", "d", "c\x00", "c", "b", "a"}, keysBackwards(t, snapshot, "scan"))
}

// A running transaction has locked the key. Every kind of read must return the committed value.
func testKindsOfReads(t *testing.T, store *tikv.KVStore) {
	commitPairs(t, store, "read/b", "old")
	prewriteOnly(t, store, uint64(time.Hour.Milliseconds()), "read/a", "read/b")
	for name, set := range map[string]func(*txnsnapshot.KVSnapshot){
		"read committed": func(s *txnsnapshot.KVSnapshot) { s.SetIsolationLevel(txnsnapshot.RC) },
		"latest":         func(s *txnsnapshot.KVSnapshot) { s.SetSnapshotTS(math.MaxUint64) },
		"stale":          func(s *txnsnapshot.KVSnapshot) { s.SetIsStalenessReadOnly(true) },
		"any replica":    func(s *txnsnapshot.KVSnapshot) { s.SetReplicaRead(kv.ReplicaReadMixed) },
	} {
		for range 5 { // the client chooses a replica at random
			txn := begin(t, store)
			set(txn.GetSnapshot())
			assert.Equal(t, "old", get(t, txn, "read/b"), name)
		}
	}
}

func testDeleteRanges(t *testing.T, store *tikv.KVStore) {
	for _, name := range []string{"delete", "destroy"} {
		for _, key := range []string{"/a", "/b", "/c", "/d"} {
			commitPairs(t, store, name+key, "1")
		}
	}
	_, err := store.DeleteRange(t.Context(), []byte("delete/b"), []byte("delete/d"), 2 /* concurrency */)
	check(t, err)
	assert.Equal(t, []string{"d", "a"}, keysBackwards(t, begin(t, store).GetSnapshot(), "delete"))
	eventually(t, recovery, "the range is destroyed", func() bool { // the call fails during a leader change
		return store.UnsafeDestroyRange(t.Context(), []byte("destroy/b"), []byte("destroy/d")) == nil
	})
	assert.Equal(t, []string{"d", "a"}, keysBackwards(t, begin(t, store).GetSnapshot(), "destroy"))
}

func testLargeTransaction(t *testing.T, store *tikv.KVStore) {
	const keys = 20_000
	txn := begin(t, store)
	for n := range keys {
		check(t, txn.Set(fmt.Append(nil, "large/", n), make([]byte, 300)))
	}
	check(t, txn.Set([]byte("large/0"), make([]byte, 5<<20)))
	check(t, txn.Commit(t.Context()))
	require.Equal(t, keys, len(keysBackwards(t, begin(t, store).GetSnapshot(), "large")))
}
