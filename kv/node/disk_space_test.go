package node

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
)

// fill leaves the machines less than their reserve, and waits until all stores know it.
func (s *scene) fill(machines ...*machine) {
	for _, m := range machines {
		m.setFree(25)
	}
	time.Sleep(heartbeatInterval + 5*time.Second)
}

func TestFullStoresRefusePutsAndServeReadsAndDeletes(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.commit("old")
		s.fill(s.machines...)
		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Minute)
		defer cancel()
		const full = "the disk is full"
		assert.ErrorContains(s.t, s.put("k"), full)
		assert.ErrorContains(s.t, s.kv.Raw().BatchPut(s.ctx, []client.Pair{{Key: []byte("k")}}), full)
		_, err := s.kv.Raw().CompareAndSwap(s.ctx, client.Swap{Key: []byte("new")})
		assert.ErrorContains(s.t, err, full)
		err = s.kv.Run(s.ctx, func(x *client.Txn) error { return x.Set([]byte("t"), []byte("new")) })
		assert.ErrorContains(s.t, err, full)

		assert.Equal(s.t, "old", s.committed())
		assert.NoError(s.t, s.kv.Run(ctx, func(x *client.Txn) error { return x.Delete([]byte("t")) }))
		assert.NoError(s.t, s.kv.Raw().Delete(ctx, []byte("k")))
		assert.NoError(s.t, s.kv.Raw().DeleteRange(ctx, region.Range{}))
	})
}

func TestPutsNeedAMajorityWithRoom(t *testing.T) {
	inScene(t, 3, Config{}, balance.Options{}, func(s *scene) {
		s.fill(s.leader)
		assert.NoError(s.t, s.put("k"), "another store leads")
		s.fill(s.follower)
		require.NoError(s.t, s.checkLeadsNothing(s.follower))
		assert.ErrorContains(s.t, s.put("k"), "the disk is full", "the only store with room leads")
		s.leader.setFree(500)
		s.await(noticeLimit, func() error { return s.put("k") })
	})
}

func TestFullStoreRefusesSnapshots(t *testing.T) {
	inScene(t, 3, Config{LogEntries: 16}, balance.Options{}, func(s *scene) {
		s.follower.setFree(25)
		s.follower.takeDown(5*time.Second, (*process).kill)
		for range 200 {
			require.NoError(s.t, s.put("k"))
		}
		time.Sleep(noticeLimit)
		s.awaitProblem(cluster.PendingPeer, s.follower)
		s.follower.setFree(500)
		s.awaitHealth()
	})
}
