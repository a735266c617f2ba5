// A store with several regions.

package raftstore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/region"
	"tinykv/raft"
)

// rightID is the id of the region that split creates. Its peer on store i has id rightID+i.
const rightID = 20

// split splits the first region at "g" and waits until this store leads both parts.
func (n *node) split() {
	n.c.Helper()
	right := command.NewRegion{
		ID:      rightID,
		Start:   []byte("g"),
		PeerIDs: []uint64{rightID + 1, rightID + 2, rightID + 3},
	}
	require.NoError(n.c, n.store.SplitRegion(n.c.Context(), n.rc(), []command.NewRegion{right}))
	require.Eventually(n.c, func() bool { return len(n.store.Contexts()) == 2 }, stepTimeout, tick)
}

// hookedData is an engine that calls a function before its next snapshot.
type hookedData struct {
	engine.Engine
	before *atomic.Pointer[func()]
}

func (d hookedData) Snapshot() (engine.Snapshot, error) {
	if f := d.before.Swap(nil); f != nil {
		(*f)()
	}
	return d.Engine.Snapshot()
}

// A reader of key "m" pauses after checking the lease. Meanwhile, the region splits, and the new
// region, which contains "m", moves off the store. The read must fail rather than report a missing
// key.
func TestLeaseReadNoticesASplit(t *testing.T) {
	var before atomic.Pointer[func()]
	runCluster(t, func(o *Options) { o.Data = hookedData{o.Data, &before} }, func(c *cluster) {
		n := c.leader(1, 2, 3)
		require.NoError(c, n.write("m", "1"))
		require.Eventually(c, func() bool { return n.view().LeaseUntil > n.store.now()+tick }, stepTimeout, tick)
		// This function runs during the read, just before the read takes its engine snapshot.
		splitAndMoveAway := func() {
			n.split()
			next := c.nodes[c.others(n.id)[0]]
			require.Eventually(c, func() bool {
				_ = n.store.TransferLeader(c.Context(), rightID, rightID+next.id)
				return len(next.store.Contexts()) == 1
			}, stepTimeout, tick)
			peer := region.Peer{ID: rightID + n.id, StoreID: n.id}
			require.Eventually(c, func() bool {
				rc := next.store.Contexts()[0]
				return next.store.ChangePeer(c.Context(), rc, raft.ConfChangeRemoveNode, peer) == nil
			}, stepTimeout, tick)
			// The peer might not learn of its removal. This cluster has no scheduler to tell the
			// store, so the test does so instead.
			n.store.ReportRegion(next.store.views.of(rightID).Region)
			require.Eventually(c, func() bool { return n.dump() == "" }, stepTimeout, tick)
		}
		before.Store(&splitAndMoveAway)
		value, err := n.read("m")
		assert.ErrorAs(c, err, new(*region.EpochNotMatchError), "it has read %q", value)
	})
}

// A store leads two regions. In the first, it is the only voter, alongside a learner. Close must
// skip that region but still transfer leadership of the second.
func TestCloseTransfersLeadershipsToVoters(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		n.split()
		// change changes the first region's membership.
		change := func(kind raft.ConfChangeType, peer region.Peer) {
			require.Eventually(c, func() bool {
				return n.store.ChangePeer(c.Context(), n.store.Contexts()[0], kind, peer) == nil
			}, stepTimeout, tick)
			synctest.Wait()
		}
		others := c.others(n.id)
		for _, id := range others {
			change(raft.ConfChangeRemoveNode, region.Peer{ID: regionID + id, StoreID: id})
		}
		// The first region has no other voter.
		change(raft.ConfChangeAddLearner, region.Peer{ID: 30, StoreID: others[0]})
		n.stop()
		synctest.Wait()
		assert.Equal(c, 1, len(c.nodes[others[0]].store.Contexts())+len(c.nodes[others[1]].store.Contexts()),
			"another store leads the second region")
	})
}

func TestRegionMergesOnlyIntoItsLeftNeighbour(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		n.split()
		leftID := n.view().Region.ID
		err := n.store.MergeRegion(c.Context(), leftID, rightID)
		require.ErrorContains(c, err, "the target must be the left neighbour")
		merge := func() bool { return n.store.MergeRegion(c.Context(), rightID, leftID) == nil }
		assert.Eventually(c, merge, stepTimeout, tick)
	})
}
