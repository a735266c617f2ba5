package recovery_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/raftstore/recovery"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Stores 4 and 5 form a majority of the old region, but store 3 rebuilt that region under an
// earlier plan, reported the new region to the scheduler, and then failed. The scheduler would
// refuse the old region, so the plan must not keep it.
func TestPlanKeepsNoRegionThatTheSchedulerHasReplaced(t *testing.T) {
	peers := []region.Peer{{ID: 13, StoreID: 3}, {ID: 14, StoreID: 4}, {ID: 15, StoreID: 5}}
	old := region.Region{ID: 1, Epoch: region.Epoch{ConfVer: 3, Version: 7}, Peers: peers}
	var replicas []recovery.Replica
	for _, p := range peers[1:] {
		replicas = append(replicas, recovery.Replica{
			Peer:   p,
			Region: old,
			Conf:   raft.ConfState{Voters: []uint64{13, 14, 15}},
		})
	}
	rebuilt := region.Region{ID: 100, Epoch: region.Epoch{ConfVer: 1, Version: 70_000}}

	plan := recovery.NewPlan([]uint64{4, 5}, replicas, []region.Region{rebuilt})
	assert.Empty(t, plan.Keep)
	assert.Greater(t, plan.Version, rebuilt.Epoch.Version)
}
