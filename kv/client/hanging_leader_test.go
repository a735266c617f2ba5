// A leader that neither responds nor closes its connections, and a leader that is just slow.

package client_test

import (
	"cmp"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/virtualtime"
	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// Every request to store 1 hangs, and the caller waits only one second, which is less than the
// attempt timeout. Once store 3 becomes the leader, the very next call must find it within that
// second.
func TestImpatientCallerLeavesAHangingLeader(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		// hang is an interceptor that blocks each request to store 1 until its context is done.
		hang := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
			if rpc.Request.GetContext().GetPeer().GetStoreId() == 1 {
				<-ctx.Done()
			}
			return rpc.Send(ctx)
		}
		c := cluster.client(t, client.Options{Interceptor: hang})
		get := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _, err := begin(t, c).Get(ctx, []byte("a"))
			return err
		}
		require.ErrorIs(t, get(), context.DeadlineExceeded, "while store 1 leads")
		cluster.transfer("a", 3)
		require.NoError(t, get(), "the first call after the election")
	})
}

// delaying returns an interceptor that delays the first request for the given method.
func delaying(method string, delay time.Duration) client.Interceptor {
	var delayed atomic.Bool
	return func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		if rpc.Method == method && !delayed.Swap(true) {
			select {
			case <-time.After(delay):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		return rpc.Send(ctx)
	}
}

func TestAttemptOfAReadEndsBeforeTheDeadline(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		c := newTestCluster(t).client(t, client.Options{Interceptor: delaying("RawGet", time.Hour)})
		begun := time.Now()
		_, _, err := c.Raw().Get(t.Context(), []byte("a"))
		require.NoError(t, err)
		assert.Equal(t, 5*time.Second, time.Since(begun).Truncate(time.Second)) // attemptTimeout
	})
}

// A raw write isn't safe to repeat, so it must wait for a slow leader beyond the attempt timeout.
func TestRawWritesWaitForASlowLeader(t *testing.T) {
	key := []byte("a")
	for method, write := range map[string]func(context.Context, client.Raw) error{
		"RawPut":    func(ctx context.Context, kv client.Raw) error { return kv.Put(ctx, key, nil) },
		"RawDelete": func(ctx context.Context, kv client.Raw) error { return kv.Delete(ctx, key) },
		"RawBatchPut": func(ctx context.Context, kv client.Raw) error {
			return kv.BatchPut(ctx, []client.Pair{{Key: key}})
		},
		"RawBatchDelete": func(ctx context.Context, kv client.Raw) error { return kv.BatchDelete(ctx, [][]byte{key}) },
		"RawDeleteRange": func(ctx context.Context, kv client.Raw) error {
			return kv.DeleteRange(ctx, region.Range{Start: key})
		},
		"RawCompareAndSwap": func(ctx context.Context, kv client.Raw) error {
			_, err := kv.CompareAndSwap(ctx, client.Swap{Key: key, ExpectAbsent: true})
			return err
		},
	} {
		virtualtime.Test(t, func(t *testing.T) {
			c := newTestCluster(t).client(t, client.Options{Interceptor: delaying(method, 15*time.Second)})
			begun := time.Now()
			assert.NoError(t, write(t.Context(), c.Raw()), method)
			assert.Equal(t, 15*time.Second, time.Since(begun), method)
		})
	}
}

// Store 1 never completes the put, as if its disk were hung. It responds to probes with "not
// leader".
func TestWriteLeavesAHangingStoreThatAnswersProbes(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		c := cluster.client(t, client.Options{Interceptor: delaying("RawPut", time.Hour)})
		time.AfterFunc(time.Second, func() { cluster.transfer("a", 3) })
		begun := time.Now()
		err := c.Raw().Put(t.Context(), []byte("a"), nil)
		assert.ErrorIs(t, err, client.ErrUndetermined)
		assert.ErrorContains(t, err, "the region now has a different leader")
		assert.Equal(t, 5*time.Second, time.Since(begun)) // attemptTimeout, not DefaultTimeout
	})
}

// The client cached the region when it had fewer peers. Then store 1 hangs and store 3 becomes the
// leader.
func TestWriteLeavesAHangingLeaderForAPeerThatItDoesNotKnow(t *testing.T) {
	for _, cachedPeers := range []int{1, 2} {
		inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
			var hangs atomic.Bool
			hang := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
				if hangs.Load() && rpc.Request.GetContext().GetPeer().GetStoreId() == 1 {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return rpc.Send(ctx)
			}
			c := cluster.client(t, client.Options{Interceptor: hang})
			all := cluster.regions[0].Peers
			cluster.set(func() { cluster.regions[0].Peers = all[:cachedPeers] })
			cluster.syncScheduler()
			_, _, err := c.Raw().Get(t.Context(), []byte("a"))
			require.NoError(t, err)

			hangs.Store(true)
			cluster.set(func() { cluster.regions[0].Peers = all })
			cluster.transfer("a", 3)
			cluster.syncScheduler()
			begun := time.Now()
			assert.ErrorIs(t, c.Raw().Put(t.Context(), []byte("a"), nil), client.ErrUndetermined)
			_, _, err = c.Raw().Get(t.Context(), []byte("a"))
			assert.NoError(t, err)
			assert.Less(t, time.Since(begun), 6*time.Second, "with %d cached peers", cachedPeers)
		})
	}
}

// Store 1 is starting up, so it misses the first probe. It receives the put just before that probe
// ends.
func TestWriteWaitsForAStoreThatHasComeUpDuringAProbe(t *testing.T) {
	inVirtualTime(t, nil, func(t *testing.T, cluster *txnCluster) {
		missProbe := delaying("RawScan", time.Hour)
		starting := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
			if rpc.Method != "RawPut" {
				return missProbe(ctx, rpc)
			}
			if rpc.Request.GetContext().GetPeer().GetStoreId() == 3 {
				return &kvrpcpb.RawPutResponse{}, nil // a txnCluster rejects writes without a term
			}
			cluster.transfer("a", 3)
			time.Sleep(900 * time.Millisecond)
			res, err := rpc.Send(ctx)
			time.Sleep(200 * time.Millisecond)
			return res, cmp.Or(ctx.Err(), err)
		}
		c := cluster.client(t, client.Options{Interceptor: starting})
		assert.NoError(t, c.Raw().Put(t.Context(), []byte("a"), nil))
	})
}
