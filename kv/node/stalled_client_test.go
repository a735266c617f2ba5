// Clients that stall or get no response, on whole nodes in virtual time.

package node

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/client"
	"tinykv/kv/sim/workload"
	"tinykv/proto/kvrpcpb"
	"tinykv/scheduler/balance"
)

// stallAfterLocks returns an interceptor for the client at ip. It calls stalls after each
// pessimistic lock request. If stalls returns true, the client is cut off until those locks expire.
func (c *virtualCluster) stallAfterLocks(ip string, stalls func() bool) client.Interceptor {
	return func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		res, err := rpc.Send(ctx)
		if _, locks := rpc.Request.(*kvrpcpb.PessimisticLockRequest); locks && stalls() {
			c.network.isolate(ip, lockTTL+time.Second)
		}
		return res, err
	}
}

// a + z is 100 in every committed state. After a conflict, Run locks a and then takes its snapshot.
// Between those steps, the client stalls and another client moves 10 from a to z.
func TestRunReadsOneSnapshotInEveryAttempt(t *testing.T) {
	a, z := []byte("a"), []byte("z")
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		set := func(inA int) {
			assert.NoError(s.t, s.kv.Run(s.ctx, func(x *client.Txn) error {
				return cmp.Or(x.Set(a, fmt.Append(nil, inA)), x.Set(z, fmt.Append(nil, 100-inA)))
			}))
		}
		set(50)
		var stalled atomic.Bool
		once := func() bool {
			if stalled.Swap(true) {
				return false
			}
			s.running.Go(func() { set(40) })
			return true
		}
		kv, _ := s.connect("10.0.2.2", client.Options{Interceptor: s.stallAfterLocks("10.0.2.2", once)})
		var seen [][2]int
		require.NoError(s.t, kv.Run(s.ctx, func(x *client.Txn) error {
			values, err := x.BatchGet(s.ctx, [][]byte{a, z})
			if err != nil {
				return err
			}
			inA, _ := strconv.Atoi(string(values[0]))
			inZ, _ := strconv.Atoi(string(values[1]))
			seen = append(seen, [2]int{inA, inZ})
			if len(seen) == 1 {
				set(50) // a conflict
			}
			return x.Set(a, values[0])
		}))
		assert.Equal(s.t, [][2]int{{50, 50}, {40, 60}}, seen)
	})
}

// Clients contend for a few keys, and half of them often lose their locks.
func TestStalledClientsKeepSnapshotIsolation(t *testing.T) {
	prerequisite.Long(t, "make stress NAME=waits")
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		passed := t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			var history workload.History
			inVirtualTime(t, seed, func(c *virtualCluster) { c.runStalledClients(&history) })
			assert.NoError(t, history.Check(traceDir(t)))
		})
		require.True(t, passed, "seed %d failed", seed)
	}
}

func (c *virtualCluster) runStalledClients(history *workload.History) {
	c.start(3, Config{}, balance.Options{})
	var clients sync.WaitGroup
	for id := range 12 {
		ip := fmt.Sprint("10.0.2.", id+1)
		var requests atomic.Int64
		stalls := func() bool { return id%2 == 0 && requests.Add(1)%3 == 0 }
		kv, _ := c.connect(ip, client.Options{Interceptor: c.stallAfterLocks(ip, stalls)})
		w := &workload.Client{History: history, ID: id, KV: kv, Random: c.newRandom()}
		clients.Go(func() {
			for range 20 {
				_ = w.Transact(c.ctx, 0) // the history records the outcome
			}
		})
	}
	clients.Wait()
}

// The transaction has too many keys for async commit and spans too many regions for 1PC.
func TestUnansweredPrewriteOfTwoPhasesIsNotUndetermined(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.splitAt("m")
		x, err := s.kv.Begin(s.ctx)
		require.NoError(s.t, err)
		for i := range 500 {
			require.NoError(s.t, x.Set(fmt.Append(nil, "a", i), nil))
			require.NoError(s.t, x.Set(fmt.Append(nil, "z", i), nil))
		}
		_, err = x.BatchGet(s.ctx, [][]byte{[]byte("a"), []byte("z")}) // fills the region cache
		require.NoError(s.t, err)
		for _, m := range s.machines {
			s.network.cut(m.ip, "10.0.2.1", 2*time.Second)
		}
		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		err = x.Commit(ctx)
		require.ErrorIs(s.t, err, context.DeadlineExceeded)
		assert.NotErrorIs(s.t, err, client.ErrUndetermined)
	})
}
