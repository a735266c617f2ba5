// Transaction snapshots and locks: isolation from raw clients and from later commits, large reads
// across several regions, assertions, and lock renewal.

package interop_test

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pingcap/kvproto/pkg/kvrpcpb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	tikverr "github.com/tikv/client-go/v2/error"
	"github.com/tikv/client-go/v2/kv"
	"github.com/tikv/client-go/v2/txnkv/transaction"
)

func TestRawAndTransactionalClientsDoNotSeeEachOther(t *testing.T) {
	cluster := startCluster(t)
	raw := connect(t, cluster.SchedulerAddr())
	store := transactional(t, cluster.SchedulerAddr())
	commitPairs(t, store, "key1", "txn", "key2", "txn")
	check(t, raw.Put(t.Context(), []byte("key1"), []byte("raw")))
	check(t, raw.Put(t.Context(), []byte("key3"), []byte("raw")))
	_, err := store.SplitRegions(t.Context(), keysOf("key2"), noScatter, nil)
	check(t, err)

	found, _, err := raw.Scan(t.Context(), nil, nil, 100)
	check(t, err)
	assert.Equal(t, keysOf("key1", "key3"), found)
	txn := begin(t, store)
	assert.Equal(t, "txn", get(t, txn, "key1"))
	assert.Equal(t, "none", get(t, txn, "key3"))
	check(t, raw.DeleteRange(t.Context(), nil, []byte("z")))
	assert.Equal(t, "txn", get(t, begin(t, store), "key2"))

	check(t, raw.Put(t.Context(), []byte("key1"), []byte("raw")))
	_, err = store.DeleteRange(t.Context(), []byte("a"), []byte("z"), 1 /* concurrency */)
	check(t, err)
	assert.Equal(t, "none", get(t, begin(t, store), "key1"))
	value, err := raw.Get(t.Context(), []byte("key1"))
	check(t, err)
	assert.Equal(t, "raw", string(value))
}

// A 20,000-key transaction needs many requests to several regions, which split while it is
// committing.
func TestLargeTransaction(t *testing.T) {
	cluster := startCluster(t)
	store := transactional(t, cluster.SchedulerAddr())
	const count = 20_000
	key := func(i int) []byte { return fmt.Appendf(nil, "large/%05d", i) }
	txn := begin(t, store)
	for i := range count {
		check(t, txn.Set(key(i), bytes.Repeat([]byte{byte(i)}, 1+i%500)))
	}
	var splits sync.WaitGroup
	defer splits.Wait()
	splits.Go(func() {
		for i := 5000; i < count; i += 5000 {
			_, err := store.SplitRegions(t.Context(), [][]byte{key(i)}, noScatter, nil)
			assert.NoError(t, err)
		}
	})
	check(t, txn.Commit(t.Context()))

	after := begin(t, store)
	// "0" is the character after "/", so the range covers all keys that start with "large/".
	forward, err := after.Iter([]byte("large/"), []byte("large0"))
	check(t, err)
	for i := range count {
		require.Equal(t, string(key(i)), string(forward.Key()))
		require.Len(t, forward.Value(), 1+i%500)
		check(t, forward.Next())
	}
	assert.False(t, forward.Valid())
	after.GetSnapshot().SetKeyOnly(true)
	backward, err := after.IterReverse([]byte("large0"), []byte("large/"))
	check(t, err)
	for i := count - 1; i >= 0; i-- {
		require.Equal(t, string(key(i)), string(backward.Key()))
		check(t, backward.Next())
	}
	assert.False(t, backward.Valid())
}

// The client scans 256 pairs at a time, and the large values exceed the 32 MiB response limit.
// Scans in both directions must still return every value, including the small ones on either side.
func TestScanReturnsValuesThatExceedOneResponse(t *testing.T) {
	cluster := startCluster(t)
	store := transactional(t, cluster.SchedulerAddr())
	const small, large, count = 10, 220, 300 // small values, then large ones, then small ones again
	key := func(i int) string { return fmt.Sprintf("scan/%03d", i) }
	value := func(i int) []byte {
		if i < small || i >= small+large {
			return []byte(key(i))
		}
		return bytes.Repeat([]byte(key(i)), 160_000/len(key(i)))
	}
	for i := range count {
		commitPairs(t, store, key(i), string(value(i)))
	}
	snapshot := begin(t, store).GetSnapshot()
	commitPairs(t, store, key(0), "too new", key(small), "too new") // the snapshot must not see these

	forward, err := snapshot.Iter([]byte("scan/"), []byte("scan0"))
	check(t, err)
	for i := range count {
		require.Equal(t, key(i), string(forward.Key()))
		require.True(t, bytes.Equal(value(i), forward.Value()), "the value of %s", key(i))
		check(t, forward.Next())
	}
	assert.False(t, forward.Valid())

	// Start at the last large value, so that the first page includes all of them.
	backward, err := snapshot.IterReverse([]byte(key(small+large)), []byte("scan/"))
	check(t, err)
	for i := small + large - 1; i >= 0; i-- {
		require.Equal(t, key(i), string(backward.Key()))
		require.True(t, bytes.Equal(value(i), backward.Value()), "the value of %s", key(i))
		check(t, backward.Next())
	}
	assert.False(t, backward.Valid())
}

// A transaction asserts that an existing key is missing, or that a missing key exists. Its commit
// must fail, and the error must name the key.
func TestAssertions(t *testing.T) {
	store := transactional(t, start(t, "pebble").SchedulerAddr())
	commitPairs(t, store, "there", "1")
	for _, pessimistic := range []bool{false, true} {
		for key, assertion := range map[string]kv.FlagsOp{"there": kv.SetAssertNotExist, "missing": kv.SetAssertExist} {
			txn := begin(t, store)
			txn.SetPessimistic(pessimistic)
			txn.SetAssertionLevel(kvrpcpb.AssertionLevel_Strict)
			if pessimistic {
				check(t, txn.LockKeysWithWaitTime(t.Context(), kv.LockAlwaysWait, []byte("primary")))
			}
			check(t, txn.Set([]byte(key), []byte("2")))
			txn.GetMemBuffer().UpdateFlags([]byte(key), assertion)
			var failed *tikverr.ErrAssertionFailed
			require.ErrorAs(t, txn.Commit(t.Context()), &failed)
			assert.Equal(t, key, string(failed.GetKey()))
			assert.Equal(t, key == "there", failed.GetExistingCommitTs() > 0)
		}
	}
}

// A single BatchGet reads 3,000 keys across three regions. Every third key has no value. The read
// must not see a commit made after its snapshot.
func TestBatchGetOverRegions(t *testing.T) {
	store := transactional(t, startCluster(t).SchedulerAddr())
	txn := begin(t, store)
	var keys [][]byte
	for i := range 3000 {
		keys = append(keys, fmt.Appendf(nil, "batch/%04d", i))
		if i%3 > 0 {
			check(t, txn.Set(keys[i], fmt.Append(nil, i)))
		}
	}
	check(t, txn.Commit(t.Context()))
	_, err := store.SplitRegions(t.Context(), keysOf("batch/1000", "batch/2000"), noScatter, nil)
	check(t, err)
	snapshot := begin(t, store)
	commitPairs(t, store, "batch/0001", "newer", "batch/2999", "newer")

	got, err := snapshot.BatchGet(t.Context(), keys)
	check(t, err)
	assert.Len(t, got, 2000)
	for i, key := range keys {
		if i%3 > 0 {
			require.Equal(t, fmt.Append(nil, i), got[string(key)])
		}
	}
}

// If a transaction runs longer than its locks' time to live, the client renews them.
func TestLongTransactionKeepsItsLocks(t *testing.T) {
	ttl := atomic.SwapUint64(&transaction.ManagedLockTTL, 1000) // milliseconds
	defer atomic.StoreUint64(&transaction.ManagedLockTTL, ttl)
	store := transactional(t, start(t, "pebble").SchedulerAddr())
	txn := begin(t, store)
	txn.SetPessimistic(true)
	check(t, txn.LockKeysWithWaitTime(t.Context(), kv.LockAlwaysWait, []byte("long")))
	time.Sleep(3 * time.Second) // longer than the lock's time to live, on a clock the test can't set

	other := begin(t, store)
	other.SetPessimistic(true)
	assert.ErrorIs(t, other.LockKeysWithWaitTime(t.Context(), kv.LockNoWait, []byte("long")),
		tikverr.ErrLockAcquireFailAndNoWaitSet)
	check(t, txn.Set([]byte("long"), []byte("value")))
	check(t, txn.Commit(t.Context()))
	assert.Equal(t, "value", get(t, begin(t, store), "long"))
}
