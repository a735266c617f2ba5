// Tests of the store's background work.

package raftstore

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// fullDisk has no room for any snapshot.
type fullDisk struct{ snapshot.Storage }

func (fullDisk) Create(string) (snapshot.Writer, error) { return nil, syscall.ENOSPC }

// splitOff splits count regions off the first one. It returns their ids once this store leads them.
func (n *node) splitOff(count uint64) (ids []uint64) {
	var regions []command.NewRegion
	for i := range count {
		id := 100 * (i + 1)
		ids = append(ids, id)
		start := fmt.Appendf(nil, "%06d", id)
		regions = append(regions, command.NewRegion{ID: id, Start: start, PeerIDs: []uint64{id + 1, id + 2, id + 3}})
	}
	require.NoError(n.c, n.store.SplitRegion(n.c.Context(), n.rc(), regions))
	leadsAll := func() bool {
		for _, other := range n.c.others(n.id) {
			store := n.c.nodes[other].store
			for _, rc := range store.Contexts() {
				_ = store.TransferLeader(n.c.Context(), rc.RegionId, rc.RegionId+n.id) // the next call retries
			}
		}
		return len(n.store.Contexts()) == len(ids)+1
	}
	require.Eventually(n.c, leadsAll, stepTimeout, tick)
	return ids
}

// addLearner gives a region that this store leads a learner on another store.
func (n *node) addLearner(id, storeID uint64) {
	peer := region.Peer{ID: id + storeID, StoreID: storeID}
	require.Eventually(n.c, func() bool {
		rc := n.store.Context(n.store.View(id))
		return n.store.ChangePeer(n.c.Context(), rc, raft.ConfChangeAddLearner, peer) == nil
	}, stepTimeout, tick)
}

// Stores 4 and 5 each need more snapshots than the leader may keep open, and refuse them all. Store
// 6 must get its snapshots without waiting for their backoffs, which last five to ten seconds.
func TestFullStoresDoNotDelaySnapshotsForOthers(t *testing.T) {
	options := func(o *Options) {
		if o.StoreID == 4 || o.StoreID == 5 {
			o.Snapshots = fullDisk{o.Snapshots}
		}
	}
	runCluster(t, options, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		ids := leader.splitOff(20)
		for _, full := range []*node{c.addNode(4), c.addNode(5)} {
			for _, id := range ids {
				leader.addLearner(id, full.id)
			}
		}
		time.Sleep(2 * stepTimeout) // the backoffs reach their maximum

		target := c.addNode(6)
		ticks := 0
		for _, id := range ids {
			leader.addLearner(id, target.id)
			hasData := func() bool {
				ticks++
				v := target.store.View(id)
				return v != nil && v.Applied.Index > 0
			}
			require.Eventually(c, hasData, 10*time.Minute, tick)
		}
		assert.Less(c, ticks, 10*len(ids))
	})
}
