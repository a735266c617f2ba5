// An event in one region doesn't require a pass over all regions.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// costsOfEvents triggers events in regions 10 and 11, which start at "j" and "k". It returns the
// stores' allocations for each event. A store panics if it accesses a distant region.
func costsOfEvents(t *testing.T, regions int) map[string]uint64 {
	c, leader := idleCluster(t, storetest.Options{Regions: regions, Quiet: true, Config: neverOverloaded})
	costs := map[string]uint64{}
	var event string
	for _, s := range c.Stores {
		s.Core.ForbidPeers(func(id uint64) bool { return id < 10 || id > 12 })
		s.Call = func(f func()) { costs[event] += allocations(f) }
	}

	event = "a message for an unknown region"
	const unknown = 1 << 20
	from, to := storetest.Peer(unknown, 2), storetest.Peer(unknown, 1)
	c.Deliver(replica.Message{
		RegionID: unknown, From: from, To: to,
		Range: &region.Range{Start: []byte("j1"), End: []byte("j2")},
		Raft:  raft.Message{Type: raft.MsgHeartbeat, From: from.ID, To: to.ID, Term: 9},
	})
	c.Run()
	require.EqualValues(t, 1, leader.Core.Stats().Refused[replica.SplitPending])

	event = "a put"
	leader.MustPut("j", "1")

	event = "a merge"
	leader.MustPut("k", "1")
	c.Tick(2)
	c.MustSucceed(leader.Merge(11, 10))
	c.Tick(2)

	event = "a split"
	outdated := store.RequestContext{RegionID: 10, Epoch: leader.View(10).Region.Epoch}
	c.MustSucceed(leader.Split(10, "j5"))
	c.Tick(2)

	event = "a request with an old epoch"
	read := leader.Request("read", func(id uint64) store.Event { return store.Read{ID: id, RequestContext: outdated} })
	c.Run()
	mismatch, ok := storetest.ErrorAs[*region.EpochNotMatchError](read)
	require.True(t, ok, read)
	require.Len(t, mismatch.Current, 2)

	event = "the removal of a peer"
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(10, 3), 10))
	c.Store(3).Deliver(store.CurrentRegion{Region: leader.View(10).Region})
	c.Tick(2)

	event = "a new peer and its snapshot"
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, region.Peer{ID: 1 << 30, StoreID: 3}, 10))
	c.Tick(10)
	require.EqualValues(t, 1, c.Store(3).Core.Stats().SnapshotsTaken)

	event = "a transfer"
	c.MustSucceed(leader.TransferLeader(c.Store(2), 10))
	return costs
}

func TestEventInOneRegionCostsTheSameAmongManyRegions(t *testing.T) {
	regions := 10_000
	if !prerequisite.HasTime() {
		regions = 1000
	}
	few, many := costsOfEvents(t, 100), costsOfEvents(t, regions)
	for event, cost := range many {
		assert.LessOrEqual(t, cost, 2*few[event], "allocations for %s", event)
	}
}
