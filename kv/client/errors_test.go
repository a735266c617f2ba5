// Store and connection errors, one kind at a time.

package client_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/metapb"
)

// regionErrors are the errors that make a client retry.
var regionErrors = map[string]*errorpb.Error{
	"not_leader without a hint":         {NotLeader: &errorpb.NotLeader{}},
	"not_leader with an unknown leader": {NotLeader: &errorpb.NotLeader{Leader: &metapb.Peer{Id: 999, StoreId: 9}}},
	"region_not_found":                  {RegionNotFound: &errorpb.RegionNotFound{}},
	"key_not_in_region":                 {KeyNotInRegion: &errorpb.KeyNotInRegion{}},
	"epoch_not_match without a hint":    {EpochNotMatch: &errorpb.EpochNotMatch{}},
	"server_is_busy":                    {ServerIsBusy: &errorpb.ServerIsBusy{Reason: "test", BackoffMs: 1}},
	"stale_command":                     {StaleCommand: &errorpb.StaleCommand{}},
	"store_not_match":                   {StoreNotMatch: &errorpb.StoreNotMatch{}},
	"read_index_not_ready":              {ReadIndexNotReady: &errorpb.ReadIndexNotReady{}},
	"proposal_in_merging_mode":          {ProposalInMergingMode: &errorpb.ProposalInMergingMode{}},
	"data_is_not_ready":                 {DataIsNotReady: &errorpb.DataIsNotReady{}},
	"region_not_initialized":            {RegionNotInitialized: &errorpb.RegionNotInitialized{}},
	"max_timestamp_not_synced":          {MaxTimestampNotSynced: &errorpb.MaxTimestampNotSynced{}},
	"mismatch_peer_id":                  {MismatchPeerId: &errorpb.MismatchPeerId{}},
	"disk_full":                         {DiskFull: &errorpb.DiskFull{}},
	"an unknown kind":                   {Message: "something new"},
}

// failFunc is the type of testCluster.fail.
type failFunc = func(store uint64, call string, kv *kvrpcpb.Context) (*errorpb.Error, error)

// failTimes makes the first n requests fail with a region error or a gRPC error.
func failTimes(n int, regionErr *errorpb.Error, err error) failFunc {
	return func(uint64, string, *kvrpcpb.Context) (*errorpb.Error, error) {
		if n == 0 {
			return nil, nil
		}
		n--
		return regionErr, err
	}
}

func TestTransientRegionErrorsAreRetried(t *testing.T) {
	for name, regionErr := range regionErrors {
		for _, batch := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/frames=%v", name, batch), func(t *testing.T) {
				t.Parallel() // most of the time is spent in backoff
				cluster := newTestCluster(t, "m")
				c := cluster.client(t, client.Options{Unary: !batch})
				kv := c.Raw()
				ctx := t.Context()
				failTwice := func() {
					cluster.set(func() { cluster.fail = failTimes(2, regionErr, nil) })
				}

				failTwice()
				assert.NoError(t, kv.Put(ctx, []byte("a"), []byte("1")), "put")

				failTwice()
				_, err := kv.BatchGet(ctx, [][]byte{[]byte("a"), []byte("z")})
				assert.NoError(t, err, "batch get")

				failTwice()
				_, err = kv.Scan(ctx, client.ScanOptions{Reverse: true}, 10)
				assert.NoError(t, err, "scan back")

				failTwice()
				_, err = kv.CompareAndSwap(ctx, client.Swap{Key: []byte("z")})
				assert.NoError(t, err, "compare&swap")
			})
		}
	}
}

// Leadership moves from store 1 to store 3. The old leader's error names the new one, so the client
// doesn't need a lookup.
func TestNotLeaderHintAvoidsTheScheduler(t *testing.T) {
	cluster := newTestCluster(t)
	c := cluster.client(t, client.Options{})
	put := func() {
		t.Helper()
		require.NoError(t, c.Raw().Put(t.Context(), []byte("a"), nil))
	}
	put()
	cluster.set(func() {
		cluster.lookups = 0
		clear(cluster.calls)
		cluster.leaders[1] = 3
	})
	put()
	put()
	assert.Zero(t, cluster.lookups)
	assert.Equal(t, 3, cluster.count("RawPut")) // one rejection plus the two puts
}

// The cached region splits twice. The store's error lists the new regions, so the client doesn't
// need a lookup.
func TestEpochNotMatchUpdatesTheCache(t *testing.T) {
	cluster := newTestCluster(t)
	c := cluster.client(t, client.Options{})
	fill(cluster, "abxyz")
	_, _, err := c.Raw().Get(t.Context(), []byte("a"))
	require.NoError(t, err)
	cluster.syncScheduler() // the scheduler misses the splits
	cluster.split("m", 2)
	cluster.split("y", 3)
	cluster.set(func() { cluster.lookups = 0 })
	got, err := c.Raw().BatchGet(t.Context(), [][]byte{[]byte("a"), []byte("x"), []byte("z")})
	require.NoError(t, err)
	assert.Equal(t, [][]byte{[]byte("A"), []byte("X"), []byte("Z")}, got)
	pairs, err := c.Raw().Scan(t.Context(), client.ScanOptions{Reverse: true}, 100)
	require.NoError(t, err)
	assert.Len(t, pairs, 5)
	assert.Zero(t, cluster.lookups)
}

func TestScanAcrossASplitReturnsEachPairOnce(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		cluster := newTestCluster(t)
		c := cluster.client(t, client.Options{})
		cluster.set(func() {
			for i := range 3000 {
				cluster.pairs[fmt.Sprintf("%05d", i)] = "v"
			}
		})
		n := 0
		for _, err := range c.Raw().All(t.Context(), client.ScanOptions{Reverse: reverse}) {
			require.NoError(t, err)
			n++
			if n%1000 == 500 {
				// Split at keys 500, 1500 and 2500 in turn. Each time, a forward scan has just
				// reached the key. A reverse scan hasn't reached the first key yet, has just
				// reached the second, and has passed the third.
				splitKey := fmt.Sprintf("%05d", n*7%3000)
				newRegionID := uint64(n)
				cluster.split(splitKey, newRegionID)
			}
		}
		assert.Equal(t, 3000, n, "reverse=%v", reverse)
	}
}

func TestLongScanKeepsToTheLimitOfTheStore(t *testing.T) {
	const count = 30_000 // more than raw.MaxScanLimit, the most that one request may ask for
	cluster := newTestCluster(t)
	cluster.set(func() {
		for i := range count {
			cluster.pairs[fmt.Sprintf("%05d", i)] = "v"
		}
	})
	pairs, err := cluster.client(t, client.Options{}).Raw().Scan(t.Context(), client.ScanOptions{}, 2*count)
	require.NoError(t, err)
	assert.Equal(t, count, len(pairs))
}

func TestClientFailsOverFromADeadStore(t *testing.T) {
	for _, batch := range []bool{false, true} {
		cluster := newTestCluster(t)
		c := cluster.client(t, client.Options{Unary: !batch})
		require.NoError(t, c.Raw().Put(t.Context(), []byte("a"), nil))
		cluster.syncScheduler()
		cluster.set(func() {
			cluster.leaders[1] = 2
			cluster.fail = func(store uint64, _ string, _ *kvrpcpb.Context) (*errorpb.Error, error) {
				if store == 1 {
					return nil, status.Error(codes.Unavailable, "dead")
				}
				return nil, nil
			}
		})
		// The first write was sent, so its result is undetermined. The next one goes to the new
		// leader.
		assert.ErrorIs(t, c.Raw().Put(t.Context(), []byte("a"), []byte("2")), client.ErrUndetermined,
			"frames=%v", batch)
		assert.NoError(t, c.Raw().Put(t.Context(), []byte("a"), []byte("3")), "frames=%v", batch)
	}
}

func TestUnsentWriteIsRetriedOnAnotherStore(t *testing.T) {
	for _, batch := range []bool{false, true} {
		cluster := newTestCluster(t)
		c := cluster.client(t, client.Options{Unary: !batch})
		cluster.syncScheduler()
		cluster.set(func() {
			cluster.leaders[1] = 2
			delete(cluster.listeners, storeAddr(1)) // connection refused
		})
		assert.NoError(t, c.Raw().Put(t.Context(), []byte("a"), []byte("2")), "frames=%v, put", batch)
		pairs := []client.Pair{{Key: []byte("b")}, {Key: []byte("c")}}
		c = cluster.client(t, client.Options{Unary: !batch}) // a new client tries the dead store again
		assert.NoError(t, c.Raw().BatchPut(t.Context(), pairs), "frames=%v, batch put", batch)
		c = cluster.client(t, client.Options{Unary: !batch})
		_, err := c.Raw().CompareAndSwap(t.Context(), client.Swap{Key: []byte("d")})
		assert.NoError(t, err, "frames=%v, compare-and-swap", batch)
	}
}

func TestWriteToAMalformedAddressIsRetriedOnAnotherStore(t *testing.T) {
	cluster := newTestCluster(t)
	cluster.syncScheduler()
	cluster.set(func() {
		cluster.leaders[1] = 2
		cluster.malformedAddr = 1
	})
	c := cluster.client(t, client.Options{})
	assert.NoError(t, c.Raw().Put(t.Context(), []byte("a"), []byte("2")))
}

// When a store dies, a client makes one failed attempt for each region the store was leading. The
// retry on another store must follow immediately, or the delays for all these regions would add up.
func TestFirstAttemptOnAnotherStoreHasNoDelay(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t)
		c := cluster.client(t, client.Options{})
		require.NoError(t, c.Raw().Put(t.Context(), []byte("a"), nil))
		cluster.set(func() { cluster.leaders[1] = 2 })
		cluster.stop[storeAddr(1)]()
		begun := time.Now()
		_, _, err := c.Raw().Get(t.Context(), []byte("a"))
		require.NoError(t, err)
		assert.Zero(t, time.Since(begun))
	})
}

// During an election, the other peers first report the dead leader, then no leader, and then the
// new one.
func TestWriteIsRetriedUntilALeaderIsElected(t *testing.T) {
	cluster := newTestCluster(t)
	c := cluster.client(t, client.Options{})
	attempts := 0
	dead := &metapb.Peer{Id: 11, StoreId: 1} // region 1's peer on store 1
	cluster.syncScheduler()
	cluster.set(func() {
		delete(cluster.listeners, storeAddr(1))
		cluster.leaders[1] = 3
		cluster.fail = func(uint64, string, *kvrpcpb.Context) (*errorpb.Error, error) {
			attempts++
			switch {
			case attempts <= 4:
				return &errorpb.Error{NotLeader: &errorpb.NotLeader{RegionId: 1, Leader: dead}}, nil
			case attempts <= 8:
				return &errorpb.Error{NotLeader: &errorpb.NotLeader{RegionId: 1}}, nil
			}
			return nil, nil
		}
	})
	require.NoError(t, c.Raw().Put(t.Context(), []byte("a"), []byte("2")))
	assert.LessOrEqual(t, attempts, 12, "attempts, of which 8 found no leader")
}

// The scheduler and the leader's store both stop, and for a while the other stores don't know of a
// leader. The client must keep using its cached region and find the new leader among its peers.
func TestClientFollowsAnElectionWithoutTheScheduler(t *testing.T) {
	cluster := newTestCluster(t)
	kv := cluster.client(t, client.Options{}).Raw()
	require.NoError(t, kv.Put(t.Context(), []byte("a"), []byte("1")))
	cluster.stop["pd:1"]()
	cluster.stop[storeAddr(1)]()
	attempts := 0
	cluster.set(func() {
		cluster.leaders[1] = 3
		cluster.fail = func(uint64, string, *kvrpcpb.Context) (*errorpb.Error, error) {
			attempts++
			// Fail enough times for the client to try all three peers. It then assumes the region
			// is stale and tries to ask the scheduler, which fails.
			if attempts <= 4 {
				return &errorpb.Error{NotLeader: &errorpb.NotLeader{RegionId: 1}}, nil
			}
			return nil, nil
		}
	})
	value, _, err := kv.Get(t.Context(), []byte("a"))
	require.NoError(t, err)
	assert.Equal(t, "1", string(value))
	assert.NoError(t, kv.Put(t.Context(), []byte("a"), []byte("2")))
}

func TestUndeterminedWriteIsNotRetried(t *testing.T) {
	for _, batch := range []bool{false, true} {
		cluster := newTestCluster(t)
		cluster.undetermined = true
		c := cluster.client(t, client.Options{Unary: !batch})
		for _, err := range []error{
			c.Raw().Put(t.Context(), []byte("a"), []byte("2")),
			c.Raw().BatchPut(t.Context(), []client.Pair{{Key: []byte("a")}, {Key: []byte("b")}}),
		} {
			assert.ErrorIs(t, err, client.ErrUndetermined, "frames=%v", batch)
			assert.NotErrorIs(t, err, client.ErrRefused, "frames=%v", batch)
		}
		assert.Equal(t, 1, cluster.count("RawPut"), "frames=%v", batch)
	}
}

func TestLostResponseIsUndeterminedForWritesAndRetriedForReads(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		cluster := newTestCluster(t)
		kv := cluster.client(t, client.Options{}).Raw()
		reset := status.Error(codes.Unavailable, "connection reset")
		for call, write := range map[string]func() error{
			"RawPut":         func() error { return kv.Put(t.Context(), []byte("a"), nil) },
			"RawDelete":      func() error { return kv.Delete(t.Context(), []byte("a")) },
			"RawBatchPut":    func() error { return kv.BatchPut(t.Context(), []client.Pair{{Key: []byte("a")}}) },
			"RawBatchDelete": func() error { return kv.BatchDelete(t.Context(), [][]byte{[]byte("a")}) },
			"RawDeleteRange": func() error { return kv.DeleteRange(t.Context(), region.Range{}) },
			"RawCompareAndSwap": func() error {
				_, err := kv.CompareAndSwap(t.Context(), client.Swap{Key: []byte("a"), ExpectAbsent: true})
				return err
			},
		} {
			cluster.set(func() { cluster.fail = failTimes(1, nil, reset) })
			err := write()
			assert.ErrorIs(t, err, client.ErrUndetermined)
			assert.ErrorContains(t, err, "connection reset")
			assert.Equal(t, 1, cluster.count(call))
		}
		cluster.set(func() { cluster.fail = failTimes(3, nil, reset) })
		_, _, err := kv.Get(t.Context(), []byte("a"))
		require.NoError(t, err)
		assert.Equal(t, 4, cluster.count("RawGet")) // three lost responses plus the success
	})
}

func TestPermanentErrorsAreNotRetried(t *testing.T) {
	const always = 1 << 30
	tooLarge := failTimes(always, &errorpb.Error{RaftEntryTooLarge: &errorpb.RaftEntryTooLarge{}}, nil)
	unimplemented := failTimes(always, nil, status.Error(codes.Unimplemented, "not implemented"))
	invalid := failTimes(always, nil, status.Error(codes.InvalidArgument, "no"))
	for _, c := range []struct {
		name  string
		batch bool
		fail  failFunc
	}{
		{name: "raft_entry_too_large", batch: false, fail: tooLarge},
		{name: "raft_entry_too_large", batch: true, fail: tooLarge},
		{name: "Unimplemented", batch: false, fail: unimplemented},
		{name: "Unimplemented", batch: true, fail: unimplemented},
		// There is no case for frames, where this status would end the whole stream, not just one
		// request.
		{name: "InvalidArgument", batch: false, fail: invalid},
	} {
		cluster := newTestCluster(t)
		cluster.fail = c.fail
		err := cluster.client(t, client.Options{Unary: !c.batch}).Raw().Put(t.Context(), []byte("a"), nil)
		assert.Equal(t, 1, cluster.count("RawPut"), "%s, frames=%v", c.name, c.batch)
		assert.ErrorIs(t, err, client.ErrRefused, "%s, frames=%v", c.name, c.batch)
		assert.NotErrorIs(t, err, client.ErrUndetermined, "%s, frames=%v", c.name, c.batch)
	}
}

func TestBrokenStreamIsReopened(t *testing.T) {
	cluster := newTestCluster(t)
	c := cluster.client(t, client.Options{Connections: 1})
	for range 3 {
		cluster.set(func() { cluster.fail = failTimes(1, nil, status.Error(codes.Internal, "stream broken")) })
		_, _, err := c.Raw().Get(t.Context(), []byte("a"))
		require.NoError(t, err)
	}
}

func TestHangingStoreTimesOutAtTheDeadline(t *testing.T) {
	withHangingStore(t, func(t *testing.T, c *client.Client) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		begun := time.Now()
		err := c.Raw().Put(ctx, []byte("a"), nil)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorIs(t, err, client.ErrUndetermined)
		assert.Equal(t, 20*time.Millisecond, time.Since(begun))
	})
}

// withHangingStore runs f in virtual time against a store that never responds, both with unary
// calls and with frames.
func withHangingStore(t *testing.T, f func(t *testing.T, c *client.Client)) {
	for _, batch := range []bool{false, true} {
		virtualtime.Test(t, func(t *testing.T) {
			t.Logf("frames=%v", batch)
			cluster := newTestCluster(t)
			cluster.fail = func(uint64, string, *kvrpcpb.Context) (*errorpb.Error, error) {
				// The store calls this function with the mutex held. Release it while this request
				// hangs.
				cluster.mu.Unlock()
				defer cluster.mu.Lock()
				<-t.Context().Done()
				return nil, nil
			}
			f(t, cluster.client(t, client.Options{Unary: !batch}))
		})
	}
}

// No other store is the leader, so the put has nowhere else to go, and its response may still
// arrive.
func TestWriteToAHangingStoreEndsAtTheDeadline(t *testing.T) {
	withHangingStore(t, func(t *testing.T, c *client.Client) {
		begun := time.Now()
		assert.ErrorIs(t, c.Raw().Put(t.Context(), []byte("a"), nil), client.ErrUndetermined)
		assert.Equal(t, client.DefaultTimeout, time.Since(begun))
	})
}

func TestCloseInterruptsAnAttempt(t *testing.T) {
	withHangingStore(t, func(t *testing.T, c *client.Client) {
		begun := time.Now()
		time.AfterFunc(time.Second, func() { c.Close() })
		err := c.Raw().Put(t.Context(), []byte("a"), nil)
		assert.ErrorIs(t, err, client.ErrClosed)
		assert.ErrorIs(t, err, client.ErrUndetermined)
		assert.Equal(t, time.Second, time.Since(begun))
	})
}

func TestErrorsTruncateLongKeys(t *testing.T) {
	kv := newTestCluster(t).client(t, client.Options{}).Raw()
	err := kv.PutTTL(t.Context(), []byte(strings.Repeat("k", 8192)), nil, -time.Second)
	require.Error(t, err)
	assert.LessOrEqual(t, len(err.Error()), 300)
	assert.ErrorContains(t, err, `kkk"... (8192 bytes)`)
}
