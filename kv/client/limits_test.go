// Long keys and large values, with real servers.

package client_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/kv/txn"
	"tinykv/kv/txn/mvcc"
)

// A region boundary is an encoded transactional key, so it can be longer than any raw key. A raw
// scan or checksum must still be able to resume at that boundary.
func TestRawRangesCrossTheLongestBoundary(t *testing.T) {
	inVirtualTime(t, []string{strings.Repeat("m", txn.MaxKeySize)}, func(t *testing.T, cluster *txnCluster) {
		kv := cluster.connect(&link{}).Raw()
		require.Greater(t, len(cluster.regions[0].Range.End), raw.MaxKeySize+1)
		for _, reverse := range []bool{false, true} {
			_, err := kv.Scan(t.Context(), client.ScanOptions{Reverse: reverse}, 10)
			assert.NoError(t, err)
		}
		_, err := kv.Checksum(t.Context(), region.Range{})
		assert.NoError(t, err)
	})
}

func TestCommitOfManyLongKeys(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		var pairs []string
		for i := range 512 {
			pairs = append(pairs, fmt.Sprintf("%03d", i)+strings.Repeat("k", txn.MaxKeySize-3), "v")
		}
		c := cluster.connect(&link{})
		put(t, c, pairs...)
		lastKey := pairs[len(pairs)-2] // keys and values alternate
		assert.Equal(t, "v", get(t, begin(t, c), lastKey))
	})
}

func TestLockKeysWithLargeValues(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		value := strings.Repeat("v", txn.MaxValueSize)
		var keys [][]byte
		for i := range 12 { // together, the values don't fit in one message
			keys = append(keys, fmt.Append(nil, i))
			put(t, c, string(keys[i]), value)
		}
		locker := begin(t, c)
		defer locker.Rollback()
		require.NoError(t, locker.LockKeys(t.Context(), keys...))
		assert.Len(t, cluster.locks(), len(keys))
	})
}

// Many large gets queue up at a slow store, so most of them wait much longer than the first
// attempt's timeout. All must eventually get a response. TestLargeReadsTakeBoundedMemory in
// cmd/tinykv runs a similar load against real processes.
func TestAllLargeReadsOfASlowStoreAreAnswered(t *testing.T) {
	const gets, valueBytes = 200, 65 << 10
	for _, batch := range []bool{false, true} {
		inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
			key := []byte("large")
			write, err := raw.Put(engine.Raw, key, make([]byte, valueBytes), raw.NoTTL, 0)
			require.NoError(t, err)
			require.NoError(t, cluster.engine.Write(write, engine.Buffered))
			cluster.beforeGet = func(engine.CF) { time.Sleep(3 * time.Second) } // virtual time
			kv := cluster.client(t, client.Options{Unary: !batch}).Raw()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			var answered atomic.Int64
			var wait sync.WaitGroup
			for range gets {
				wait.Go(func() {
					if value, _, err := kv.Get(ctx, key); err == nil && len(value) == valueBytes {
						answered.Add(1)
					}
				})
			}
			wait.Wait()
			time.Sleep(time.Minute) // let the store finish the attempts the client abandoned
			assert.EqualValues(t, gets, answered.Load(), "frames=%v", batch)
		})
	}
}

// Six locks of 6 MiB each don't fit in one response. The lock on the last key belongs to the oldest
// transaction, so the safe point is correct only if the scan reaches every lock.
func TestGarbageCollectionScansLargeLocksInParts(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		start := cluster.timestamp(1)
		for i := range 6 { // each is the primary of a live transaction
			key := fmt.Append(nil, i)
			var batch engine.Batch
			lock := mvcc.Lock{
				Kind:        mvcc.KindDelete,
				Primary:     key,
				StartTS:     start + 6 - uint64(i), // from start+6 down to start+1
				TTL:         1 << 30,               // doesn't expire during the test
				AsyncCommit: true,
				Secondaries: [][]byte{make([]byte, txn.MaxValueSize)}, // makes the lock large
			}
			mvcc.PutLock(&batch, mvcc.NewKey(key), lock)
			require.NoError(t, cluster.engine.Write(&batch, engine.Buffered))
		}
		c := cluster.connect(&link{})
		afterAllLocks := cluster.timestamp(10)
		safePoint, err := c.CollectGarbage(t.Context(), afterAllLocks)
		require.NoError(t, err)
		assert.Equal(t, start, safePoint, "the last lock is the oldest")
	})
}

// If a scan's values don't fit in one response, the store returns only the keys. The client must
// not mistake the missing values for empty ones.
func TestScanReturnsValuesThatExceedOneResponse(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.connect(&link{})
		value := strings.Repeat("v", txn.MaxValueSize)
		const count = txn.MaxResultSize/txn.MaxValueSize + 1
		for i := range count {
			put(t, c, fmt.Sprint(i), value)
		}
		for _, reverse := range []bool{false, true} {
			pairs, err := begin(t, c).Scan(t.Context(), client.ScanOptions{Reverse: reverse}, 100)
			require.NoError(t, err)
			require.Len(t, pairs, count)
			for _, pair := range pairs {
				assert.Equal(t, len(value), len(pair.Value))
			}
		}
	})
}

// A store refuses a whole request because of one invalid key.
func TestCommitOfAnInvalidKeyLeavesNoLocks(t *testing.T) {
	for name, invalid := range map[string]string{"empty": "", "too long": strings.Repeat("c", txn.MaxKeySize+1)} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
				x := begin(t, cluster.connect(&link{}))
				require.NoError(t, x.LockKeys(t.Context(), []byte("a"), []byte("b")))
				require.NoError(t, set(x, invalid, "1"))
				require.ErrorIs(t, x.Commit(t.Context()), client.ErrRefused)
				assert.Empty(t, cluster.locks())
			})
		})
	}
}

// The primary lock of an async commit lists the other keys. If one of them were invalid, no client
// could check it, and the lock of a dead client would stay forever.
func TestDeadClientWithAnEmptyKeyLeavesNoLockForever(t *testing.T) {
	inVirtualTime(t, []string{"m"}, func(t *testing.T, cluster *txnCluster) {
		dead := begin(t, cluster.connect(&link{last: 3})) // one lock request and two prewrites
		require.NoError(t, dead.LockKeys(t.Context(), []byte("z")))
		require.NoError(t, set(dead, "z", "1", "", "1"))
		require.Error(t, dead.Commit(t.Context()))
		time.Sleep(time.Hour)

		others := cluster.connect(&link{})
		_, _, err := begin(t, others).Get(t.Context(), []byte("z"))
		assert.NoError(t, err, "a read")
		_, err = others.CollectGarbage(t.Context(), cluster.timestamp(1))
		assert.NoError(t, err, "garbage collection")
		assert.Empty(t, cluster.locks())
	})
}

func TestReverseScanFindsTheRegionOfTheLargestKey(t *testing.T) {
	inVirtualTime(t, []string{strings.Repeat("\xff", txn.MaxKeySize)}, func(t *testing.T, cluster *txnCluster) {
		_, err := begin(t, cluster.connect(&link{})).Scan(t.Context(), client.ScanOptions{Reverse: true}, 1)
		assert.NoError(t, err)
	})
}
