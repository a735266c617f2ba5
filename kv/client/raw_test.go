// Tests of every raw API operation, with one region and with several, as unary calls and in frames.

package client_test

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/client"
	"tinykv/kv/region"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// eachWay runs a test with unary calls and with frames, on one region and on three. The three
// regions are split at the keys "b" and "d".
func eachWay(t *testing.T, test func(t *testing.T, cluster *testCluster, c *client.Client)) {
	for _, batch := range []bool{false, true} {
		for _, bounds := range [][]string{nil, {"b", "d"}} {
			t.Run(fmt.Sprintf("frames=%v/regions=%d", batch, len(bounds)+1), func(t *testing.T) {
				cluster := newTestCluster(t, bounds...)
				test(t, cluster, cluster.client(t, client.Options{Unary: !batch}))
			})
		}
	}
}

func TestGetReturnsWhatWasPut(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		kv := c.Raw()
		ctx := t.Context()
		_, found, err := kv.Get(ctx, []byte("c"))
		assert.False(t, found)
		assert.NoError(t, err)
		for key, value := range map[string]string{"a": "1", "c": "3", "empty": ""} {
			require.NoError(t, kv.Put(ctx, []byte(key), []byte(value)))
			got, found, err := kv.Get(ctx, []byte(key))
			require.NoError(t, err, "get %q", key)
			require.True(t, found, "get %q", key)
			assert.NotNil(t, got, "get %q", key)
			assert.Equal(t, value, string(got), "get %q", key)
		}
		require.NoError(t, kv.Delete(ctx, []byte("a")))
		_, found, err = kv.Get(ctx, []byte("a"))
		assert.False(t, found)
		assert.NoError(t, err)
	})
}

func TestBatchesAreSplitByRegion(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		kv := c.Raw()
		ctx := t.Context()
		var pairs []client.Pair
		// The keys are a0000, b0001, ... e1499. For most regions, they don't fit in one request.
		for i := range 1500 {
			pairs = append(pairs, client.Pair{Key: fmt.Appendf(nil, "%c%04d", 'a'+i%5, i), Value: fmt.Append(nil, i)})
		}
		pairs = append(pairs, client.Pair{Key: []byte("a0000"), Value: []byte("last")})
		pairs = append(pairs, client.Pair{Key: []byte("e"), Value: nil})
		require.NoError(t, kv.BatchPut(ctx, pairs))

		keys := [][]byte{[]byte("e1499"), []byte("a0000"), []byte("nothing"), []byte("e"), []byte("a0000")}
		got, err := kv.BatchGet(ctx, keys)
		require.NoError(t, err)
		assert.Equal(t, "1499", string(got[0]))
		assert.Equal(t, "last", string(got[1]))
		assert.Nil(t, got[2], "a key without a value")
		assert.Equal(t, []byte{}, got[3], "an empty value")
		assert.Equal(t, "last", string(got[4]))
		require.NoError(t, kv.BatchDelete(ctx, [][]byte{[]byte("a0000"), []byte("e1499"), []byte("nothing")}))
		assert.Len(t, cluster.pairs, 1499) // the 1500 keys plus "e", minus the two deleted keys
		assert.NoError(t, kv.BatchPut(ctx, nil))
	})
}

// fill stores one pair for each letter in keys. The value is the uppercase letter.
func fill(cluster *testCluster, keys string) {
	cluster.set(func() {
		for _, k := range keys {
			cluster.pairs[string(k)] = strings.ToUpper(string(k))
		}
	})
}

func TestScanCrossesRegionsInBothDirections(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		fill(cluster, "abcdefg")
		for _, q := range []struct {
			start, end string
			reverse    bool
			limit      int
			want       string
		}{
			{limit: 100, want: "abcdefg"},
			{reverse: true, limit: 100, want: "gfedcba"},
			{limit: 3, want: "abc"},
			{reverse: true, limit: 3, want: "gfe"},
			{limit: 0, want: ""},
			{reverse: true, limit: 0, want: ""},
			{start: "b", end: "e", limit: 100, want: "bcd"},
			{start: "e", end: "b", reverse: true, limit: 100, want: "dcb"},
			{start: "b", end: "d", limit: 100, want: "bc"}, // exactly a region's bounds
			{start: "d", end: "b", reverse: true, limit: 100, want: "cb"},
			{start: "aa", end: "bb", limit: 100, want: "b"},
			{start: "bb", end: "aa", reverse: true, limit: 100, want: "b"},
			{start: "c", limit: 2, want: "cd"},
			{start: "c", reverse: true, limit: 2, want: "ba"},
			{start: "x", limit: 100, want: ""},
			{start: "x", reverse: true, limit: 100, want: "gfedcba"},
			{start: "a", reverse: true, limit: 100, want: ""},
			{start: "b", reverse: true, limit: 100, want: "a"},
			{start: "c", end: "c", limit: 100, want: ""},
			{start: "c", end: "c", reverse: true, limit: 100, want: ""},
		} {
			opts := client.ScanOptions{Start: []byte(q.start), End: []byte(q.end), Reverse: q.reverse}
			for _, keyOnly := range []bool{false, true} {
				opts.KeyOnly = keyOnly
				pairs, err := c.Raw().Scan(t.Context(), opts, q.limit)
				got := ""
				for _, p := range pairs {
					got += string(p.Key)
					assert.Equal(t, p.Value == nil, keyOnly, "%+v", q)
					if !keyOnly {
						assert.Equal(t, strings.ToUpper(string(p.Key)), string(p.Value), "%+v", q)
					}
				}
				if assert.NoError(t, err) {
					assert.Equal(t, q.want, got)
				}
			}
		}
		_, err := c.Raw().Scan(t.Context(), client.ScanOptions{}, -1)
		assert.ErrorIs(t, err, client.ErrRefused)
	})
}

// One region has more pairs than fit in a scan's first page, which holds at most 1024. The scan
// must return all of them in order and must respect a limit beyond the first page.
func TestScanSpansPages(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		cluster.set(func() {
			for i := range 2500 {
				cluster.pairs[fmt.Sprintf("c%05d", i)] = "v"
			}
		})
		for _, reverse := range []bool{false, true} {
			n, last := 0, ""
			for p, err := range c.Raw().All(t.Context(), client.ScanOptions{Reverse: reverse}) {
				require.NoError(t, err)
				if n > 0 {
					ascends := string(p.Key) > last
					require.Equal(t, !reverse, ascends)
				}
				n++
				last = string(p.Key)
			}
			assert.Equal(t, 2500, n, "reverse=%v", reverse)
			pairs, err := c.Raw().Scan(t.Context(), client.ScanOptions{Reverse: reverse}, 2049)
			if assert.NoError(t, err, "reverse=%v", reverse) {
				assert.Len(t, pairs, 2049, "reverse=%v", reverse)
			}
		}
	})
}

func TestReadsOfLargePairsUseSmallerPages(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		fill(cluster, "abcdefgh")
		cluster.set(func() { cluster.maxPairs = 1 })
		pairs, err := c.Raw().Scan(t.Context(), client.ScanOptions{}, 100)
		if assert.NoError(t, err) {
			assert.Len(t, pairs, 8)
		}
		var keys [][]byte
		for _, p := range pairs {
			keys = append(keys, p.Key)
		}
		values, err := c.Raw().BatchGet(t.Context(), keys)
		require.NoError(t, err)
		require.Len(t, values, 8)
		for i, value := range values {
			assert.NotNil(t, value, "no value for %s", keys[i])
		}
		cluster.set(func() { cluster.maxPairs = -1 }) // not even one pair fits
		_, err = c.Raw().Scan(t.Context(), client.ScanOptions{}, 100)
		assert.ErrorIs(t, err, client.ErrTooLarge, "a single pair that is too large")
		_, err = c.Raw().BatchGet(t.Context(), keys)
		assert.ErrorIs(t, err, client.ErrTooLarge, "a single value that is too large")
	})
}

func TestDeleteRangeAndChecksumCrossRegions(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		fill(cluster, "abcdefg")
		kv := c.Raw()
		ctx := t.Context()
		sum, err := kv.Checksum(ctx, region.Range{})
		if assert.NoError(t, err) {
			assert.Equal(t, uint64(7), sum.Pairs)
			assert.Equal(t, uint64(14), sum.Bytes)
			assert.NotZero(t, sum.XOR)
		}
		_, err = kv.CF("lock").Checksum(ctx, region.Range{})
		assert.ErrorIs(t, err, client.ErrRefused, "another column family")
		require.NoError(t, kv.DeleteRange(ctx, region.Range{Start: []byte("b"), End: []byte("f")}))
		sum, err = kv.Checksum(ctx, region.Range{Start: []byte("a"), End: []byte("g")})
		if assert.NoError(t, err) {
			assert.Equal(t, uint64(2), sum.Pairs)
		}
		if assert.NoError(t, kv.DeleteRange(ctx, region.Range{})) {
			assert.Empty(t, cluster.pairs)
		}
	})
}

func TestCompareAndSwapAndTTL(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		kv := c.Raw()
		ctx := t.Context()
		got, err := kv.CompareAndSwap(ctx, client.Swap{Key: []byte("c"), ExpectAbsent: true, Value: []byte("1")})
		if assert.NoError(t, err) {
			assert.True(t, got.Succeeded, "%+v, %v", got, err)
			assert.False(t, got.Existed, "%+v, %v", got, err)
			assert.Nil(t, got.Previous)
		}
		got, err = kv.CompareAndSwap(ctx, client.Swap{Key: []byte("c"), Expected: []byte("2"), Value: []byte("3")})
		if assert.NoError(t, err) {
			assert.False(t, got.Succeeded, "%+v, %v", got, err)
			assert.True(t, got.Existed, "%+v, %v", got, err)
			assert.Equal(t, "1", string(got.Previous))
		}
		ttl, found, err := kv.TTL(ctx, []byte("c"))
		require.NoError(t, err)
		assert.True(t, found)
		assert.Equal(t, 7*time.Second, ttl) // the fake store returns this for every key
		_, found, err = kv.TTL(ctx, []byte("none"))
		if assert.NoError(t, err) {
			assert.False(t, found)
		}
		assert.ErrorIs(t, kv.PutTTL(ctx, []byte("c"), nil, -time.Second), client.ErrRefused, "a negative time to live")
	})
}

func TestErrorTextIsNotRetried(t *testing.T) {
	eachWay(t, func(t *testing.T, cluster *testCluster, c *client.Client) {
		err := c.Raw().Put(t.Context(), []byte("a"), make([]byte, 200)) // the fake store's limit is 100 bytes
		assert.ErrorIs(t, err, client.ErrRefused)
		assert.ErrorContains(t, err, "too large")
		assert.NotErrorIs(t, err, client.ErrUndetermined)
		assert.Equal(t, 1, cluster.count("RawPut"))
	})
}

func TestConcurrentCallersShareFrames(t *testing.T) {
	cluster := newTestCluster(t)
	c := cluster.client(t, client.Options{Connections: 1})
	var wg sync.WaitGroup
	const callers, each = 64, 20
	for i := range callers {
		wg.Go(func() {
			for j := range each {
				key := fmt.Appendf(nil, "%d/%d", i, j)
				assert.NoError(t, c.Raw().Put(t.Context(), key, key))
				got, _, err := c.Raw().Get(t.Context(), key)
				if assert.NoError(t, err) {
					assert.Equal(t, string(key), string(got))
				}
			}
		})
	}
	wg.Wait()
	const requests = callers * each * 2 // one put and one get per iteration
	assert.Less(t, cluster.count("frame"), requests)
}

// On one core, the writer runs as soon as a caller wakes it, so it has to let the others go first.
func TestCallersShareFramesAfterASingleCaller(t *testing.T) {
	const callers, calls = 100, 10
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	virtualtime.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t)
		kv := cluster.client(t, client.Options{}).Raw()
		get := func() {
			_, _, err := kv.Get(t.Context(), []byte("a"))
			assert.NoError(t, err)
		}
		for range 4 * 128 { // a single caller opens all connections, and leaves them with frames of one
			get()
		}
		before := cluster.count("frame")

		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				for range calls {
					get()
				}
			})
		}
		all.Wait()
		assert.Less(t, cluster.count("frame")-before, callers*calls/8)
	})
}

func TestCallsFailAfterClose(t *testing.T) {
	for _, batch := range []bool{false, true} {
		cluster := newTestCluster(t)
		c := cluster.client(t, client.Options{Unary: !batch})
		require.NoError(t, c.Raw().Put(t.Context(), []byte("a"), nil))
		for range 2 {
			assert.NoError(t, c.Close())
		}
		_, _, err := c.Raw().Get(t.Context(), []byte("a"))
		assert.ErrorIs(t, err, client.ErrClosed, "frames=%v", batch)
	}
}
