// A test of the cost of transactions on hot keys, in virtual time. With brief lock waits, a request
// that encounters a lock waits in the store for a moment instead of returning the lock to the
// client. See doc/optimizations/brief-lock-waits.md for the numbers.

package node

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/txn/mvcc"
	"tinykv/raft"
	"tinykv/scheduler/balance"
)

func TestBriefWaitsSaveRequests(t *testing.T) {
	prerequisite.Long(t, "make race PKG=./kv/node")
	off := updateHotKeys(t, "brief-lock-waits") // without the optimization
	on := updateHotKeys(t)
	for _, what := range slices.Sorted(maps.Keys(off)) {
		t.Logf("%-16s for each commit: %5.2f without, %5.2f with", what, off[what], on[what])
	}
	assert.Less(t, on["KvCheckTxnStatus"], off["KvCheckTxnStatus"]/2, "checks of the status")
	assert.Less(t, on["requests"], off["requests"], "requests")
}

// updateHotKeys has 64 clients run transactions that each update four keys in two regions, as
// BenchmarkTransactions does. The keys follow a Zipf distribution, so a few of them are hot. The
// arguments after t are the optimizations to turn off.
//
// updateHotKeys returns the number of requests (by method), aborts, log entries and milliseconds,
// each divided by the number of commits.
func updateHotKeys(t *testing.T, without ...string) map[string]float64 {
	var mu sync.Mutex
	counts := map[string]float64{}
	count := func(what string, n int64) {
		mu.Lock()
		defer mu.Unlock()
		counts[what] += float64(n)
	}
	countRequest := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		count(rpc.Method, 1)
		count("requests", 1)
		return rpc.Send(ctx)
	}

	inVirtualTime(t, 1, func(c *virtualCluster) {
		// Start three stores with two regions: one for keys starting with a, one for keys starting
		// with b.
		c.network.maxDelay = 4 * time.Millisecond
		c.start(3, Config{ReadMode: raft.ReadLease, Without: without}, balance.Options{})
		kv, _ := c.connect("10.0.2.1", client.Options{Interceptor: countRequest})
		created, _, err := kv.Scheduler().SplitRegions(c.ctx, [][]byte{mvcc.NewKey([]byte("b"))})
		require.NoError(c.t, err)
		require.Len(c.t, created, 1)
		// entries returns the number of entries appended to the two regions' logs so far.
		entries := func() (n int64) {
			for _, v := range c.machines[0].store().Views() {
				n += int64(v.Last)
			}
			return n
		}

		// Let the cluster settle, then warm up with one transaction that spans both regions.
		time.Sleep(5 * time.Second)
		require.NoError(c.t, kv.Run(c.ctx, func(x *client.Txn) error {
			require.NoError(c.t, x.Set([]byte("a"), nil))
			return x.Set([]byte("b"), nil)
		}))

		before := entries()
		begun := time.Now()
		var clients sync.WaitGroup
		for range 64 {
			const exponent, offset, maxKey = 1.01, 1, 5000
			zipf := rand.NewZipf(c.newRandom(), exponent, offset, maxKey)
			clients.Go(func() {
				for range 20 {
					err := kv.RunWith(c.ctx, client.RunOptions{Attempts: 1}, func(x *client.Txn) error {
						return updateFourKeys(c.ctx, x, zipf)
					})
					if client.IsConflict(err) {
						count("aborts", 1)
					} else if assert.NoError(c.t, err) {
						count("commits", 1)
					}
				}
			})
		}
		clients.Wait()
		count("ms", time.Since(begun).Milliseconds())
		time.Sleep(time.Second) // the last commits release their locks in the background
		count("log entries", entries()-before)
	})

	commits := counts["commits"]
	delete(counts, "commits")
	for what := range counts {
		counts[what] /= commits
	}
	return counts
}

// updateFourKeys reads and writes two keys in each of the two regions.
func updateFourKeys(ctx context.Context, x *client.Txn, zipf *rand.Zipf) error {
	var keys [][]byte
	for _, prefix := range "abab" {
		keys = append(keys, fmt.Appendf(nil, "%c%d", prefix, zipf.Uint64()))
	}
	if _, err := x.BatchGet(ctx, keys); err != nil {
		return err
	}
	for _, key := range keys {
		if err := x.Set(key, nil); err != nil {
			return err
		}
	}
	return nil
}
