// Region changes that the store refuses.

package raftstore

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/command"
	"tinykv/raft"
)

// The leader receives five changes that it must refuse, each for a different reason. The metrics
// must count each reason once, and nothing may be applied.
func TestRefusedChangesAreCountedByReason(t *testing.T) {
	runCluster(t, nil, func(c *cluster) {
		n := c.leader(1, 2, 3)
		ctx := c.Context()
		others := c.others(n.id)
		c.cut(others[0])
		time.Sleep(5 * time.Second) // the leader notices that this follower is silent

		before := n.view()
		stale := n.rc()
		stale.RegionEpoch.ConfVer++
		alive, _ := before.Region.PeerOn(others[1])
		const unknownRegion = 9
		withoutKey := []command.NewRegion{{ID: unknownRegion, PeerIDs: []uint64{91, 92, 93}}}
		// The leader can't remove itself (bad_change). Without the live follower, it wouldn't have
		// a majority (no_quorum).
		refusals := map[string]error{
			"bad_split":       n.store.SplitRegion(ctx, n.rc(), withoutKey),
			"bad_merge":       n.store.MergeRegion(ctx, before.Region.ID, unknownRegion),
			"bad_change":      n.store.ChangePeer(ctx, n.rc(), raft.ConfChangeRemoveNode, before.Peer),
			"no_quorum":       n.store.ChangePeer(ctx, n.rc(), raft.ConfChangeRemoveNode, alive),
			"epoch_not_match": n.store.ChangePeer(ctx, stale, raft.ConfChangeRemoveNode, alive),
		}
		for reason, err := range refusals {
			assert.Equal(c, 1.0, n.answers(reason), "%s: %v", reason, err)
		}
		assert.Equal(c, before.Applied, n.view().Applied)
	})
}

// answers returns the number of answers with the given outcome.
func (n *node) answers(outcome string) float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(n.store.metrics.answers.WithLabelValues(outcome))
	families, err := registry.Gather()
	require.NoError(n.c, err)
	return families[0].GetMetric()[0].GetCounter().GetValue()
}
