// A replica enforces its own rules. These tests call it directly, as a careless store would.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// directRequest is a request id that no store knows about.
const directRequest = 1 << 40

// afterUnfinishedSplit returns the leader's replica of region 2 after a split whose new region
// can't elect a leader.
func afterUnfinishedSplit(t *testing.T) (*storetest.Cluster, *replica.Replica) {
	c, leader := newMergeCluster(t, storetest.Options{})
	c.Network = storetest.DropTypes(raft.MsgPreVote, raft.MsgVote)
	c.MustSucceed(leader.Split(2, "g"))
	return c, leader.Core.Replica(2)
}

func TestReplicaDelaysASplitUntilTheLastOneIsSafe(t *testing.T) {
	c, r := afterUnfinishedSplit(t)
	assert.ErrorAs(t, r.Split(directRequest, c.NewRegions(2, "c")), new(*replica.NewRegionError))
}

func TestReplicaDelaysAMergeUntilTheLastSplitIsSafe(t *testing.T) {
	c, r := afterUnfinishedSplit(t)
	target := c.Region(1)
	assert.ErrorAs(t, r.Merge(directRequest, &target), new(*replica.NewRegionError))
}

func TestFrozenReplicaRejectsAllRequests(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{})
	c.Network = dropRegion(1) // so that the target can't commit the merge
	leader.Merge(2, 1)
	c.Run()
	r := leader.Core.Replica(2)
	require.NotNil(t, r.Merging())

	rc := &replica.RequestContext{RegionID: 2}
	var put engine.Batch
	put.Put(engine.Default, []byte("b"), []byte("3"))
	_, err := r.Propose(directRequest, rc, 0, &put)
	assert.ErrorAs(t, err, new(*region.BusyError), "Propose")
	assert.ErrorAs(t, r.Read(directRequest, rc), new(*region.BusyError), "Read")
	assert.ErrorAs(t, r.ReplicaRead(directRequest, rc), new(*region.BusyError), "ReplicaRead")
	assert.ErrorAs(t, r.Split(directRequest, c.NewRegions(2, "c")), new(*region.BusyError), "Split")
	target := c.Region(1)
	assert.ErrorAs(t, r.Merge(directRequest, &target), new(*region.BusyError), "Merge")
}

func TestReplicaWithoutDataKnowsFromASnapshotThatItIsAMember(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	header := c.SnapshotHeader(1, 2, raftlog.Position{Index: 20, Term: 9})
	header.RegionID, header.Region.ID = 7, 7 // a region the store has no log for
	header.Region.Epoch.ConfVer = 5
	r, err := c.Store(2).Core.NewReplica(7, header.To)
	require.NoError(t, err)
	require.NoError(t, r.ReceiveSnapshot(&header, "file"))

	beforeItJoined := region.Region{ID: 7, Epoch: region.Epoch{ConfVer: 4}, Peers: []region.Peer{header.From}}
	assert.False(t, r.RemovedFrom(beforeItJoined))
}
