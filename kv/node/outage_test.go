// What stores and clients do while they can't reach the scheduler, or after it has lost its
// records.

package node

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/scheduler/balance"
)

// roles returns the machine that leads the only region, and the other machines.
func (c *virtualCluster) roles() (leader *machine, followers []*machine) {
	leads := func(v replica.View) bool { return v.Leads() }
	for _, m := range c.machines {
		if s := m.store(); s != nil && slices.ContainsFunc(s.Views(), leads) {
			leader = m
		} else {
			followers = append(followers, m)
		}
	}
	require.NotNil(c.t, leader, "the region has no leader")
	return leader, followers
}

// The scheduler and the leader fail together. Until then, the followers have had no reason to talk
// to each other, so they must have loaded each other's addresses in advance. The deadline leaves
// time for a split vote, but not for two lookups that time out.
func TestFollowersElectALeaderWithoutTheScheduler(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(3, Config{}, balance.Options{})
		kv, _ := c.connect("10.0.2.1", client.Options{})
		require.NoError(c.t, kv.Raw().Put(c.ctx, []byte("k"), []byte("v")))
		leader, _ := c.roles()
		c.network.isolate(schedulerIP, time.Hour)
		leader.takeDown(time.Hour, (*process).kill)

		ctx, cancel := context.WithTimeout(c.ctx, 2*callTimeout)
		defer cancel()
		value, _, err := kv.Raw().Get(ctx, []byte("k"))
		require.NoError(c.t, err)
		assert.Equal(c.t, "v", string(value))
	})
}

// The store has the wrong address for another store, and the scheduler is 400 ms away.
func TestStoreLearnsAnAddressFromADistantScheduler(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.network.setDistant(schedulerIP)
		m := s.follower.store().registration
		m.mu.Lock()
		m.addresses[s.other.id()] = "old:1"
		m.mu.Unlock()

		for _, want := range []string{"old:1", s.other.cfg.Addr} {
			begun := time.Now()
			addr, err := m.Address(s.ctx, s.other.id())
			require.NoError(s.t, err)
			assert.Equal(s.t, want, addr)
			assert.Less(s.t, time.Since(begun), 100*time.Millisecond)
			time.Sleep(2 * distantDelay)
		}
	})
}

// The scheduler is down or far away, and the leader has one brief problem.
func TestShortDeadlinesRecoverWithoutTheScheduler(t *testing.T) {
	const clientIP = "10.0.2.2"
	for name, outage := range map[string]func(*network){
		"down":    func(n *network) { n.isolate(schedulerIP, time.Hour) },
		"distant": func(n *network) { n.setDistant(schedulerIP) },
	} {
		inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
			var busy atomic.Bool
			answerBusy := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
				if rpc.Method == "RawGet" && busy.Swap(false) {
					refusal := &errorpb.Error{ServerIsBusy: &errorpb.ServerIsBusy{}}
					return &kvrpcpb.RawGetResponse{RegionError: refusal}, nil
				}
				return rpc.Send(ctx)
			}
			kv, _ := s.connect(clientIP, client.Options{Interceptor: answerBusy})
			failuresIn100 := func() (failures int) {
				for range 100 {
					ctx, cancel := context.WithTimeout(s.ctx, 400*time.Millisecond)
					if _, _, err := kv.Raw().Get(ctx, []byte("k")); err != nil {
						failures++
					}
					cancel()
					time.Sleep(50 * time.Millisecond)
				}
				return failures
			}
			require.Zero(s.t, failuresIn100())
			outage(s.network)

			busy.Store(true)
			assert.Zero(s.t, failuresIn100(), "scheduler %s, after one busy", name)
			s.network.cut(s.leader.ip, clientIP, 450*time.Millisecond)
			assert.LessOrEqual(s.t, failuresIn100(), 1, "scheduler %s, after one late answer", name)
			s.leader.takeDown(time.Second, (*process).terminate)
			assert.Less(s.t, failuresIn100(), 5, "scheduler %s, after a planned restart", name)
		})
	}
}

// outlivedReader returns a transaction that is too old to read: its snapshot has the value "old"
// for the key "k", and garbage collection has deleted that version on all stores.
func (c *virtualCluster) outlivedReader() *client.Txn {
	kv, _ := c.connect("10.0.2.1", client.Options{})
	set := func(value string) {
		require.NoError(c.t, kv.Run(c.ctx, func(x *client.Txn) error { return x.Set([]byte("k"), []byte(value)) }))
	}
	set("old")
	reader, err := kv.Begin(c.ctx)
	require.NoError(c.t, err)
	set("new")

	// Collect all garbage and check that each store's data has the new safe point.
	now, err := kv.Begin(c.ctx)
	require.NoError(c.t, err)
	safePoint, err := kv.CollectGarbage(c.ctx, now.StartTS())
	require.NoError(c.t, err)
	time.Sleep(2 * safePointDelay)
	for _, m := range c.machines {
		data, err := m.store().registration.data.Snapshot()
		require.NoError(c.t, err)
		collected, err := engine.SafePoint(data)
		require.NoError(c.t, err)
		require.NoError(c.t, data.Close())
		require.Equal(c.t, safePoint, collected, "in the data of %s", m.ip)
	}
	return reader
}

// The followers can't reach the scheduler, so they learn the safe point only from the replicated
// data. When one of them becomes the leader, it must still refuse the old reader.
func TestOldReaderIsRefusedByAStoreThatMissedTheSafePoint(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(3, Config{}, balance.Options{})
		leader, followers := c.roles()
		for _, m := range followers {
			c.network.cut(m.ip, schedulerIP, time.Hour)
		}
		reader := c.outlivedReader()
		leader.takeDown(time.Hour, (*process).kill)
		time.Sleep(20 * time.Second)
		_, _, err := reader.Get(c.ctx, []byte("k"))
		assert.ErrorContains(c.t, err, "GC life time")
	})
}

// The new scheduler's safe point is 0, and the restart clears the old safe point from the store's
// memory. The old safe point remains only in the store's data.
func TestOldReaderIsRefusedAfterTheSchedulerIsRecovered(t *testing.T) {
	inVirtualTime(t, 1, func(c *virtualCluster) {
		c.start(1, Config{}, balance.Options{Replicas: 1})
		reader := c.outlivedReader()
		c.loseSchedulerRecords()
		c.startScheduler()
		c.machines[0].takeDown(time.Second, (*process).losePower)
		time.Sleep(20 * time.Second)
		_, _, err := reader.Get(c.ctx, []byte("k"))
		assert.ErrorContains(c.t, err, "GC life time")
	})
}
