package raftstore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// A follower is cut off while the leader writes more entries than its log retains. The leader must
// report the follower as down, because it is silent, and as pending, because it needs a snapshot.
// Both conditions clear when the network heals.
func TestFollowerIsDownAndPendingUntilItCatchesUp(t *testing.T) {
	smallLog := func(o *Options) { o.Limits.CompactEntries, o.Limits.MaxLagEntries = 8, 16 }
	runCluster(t, smallLog, func(c *cluster) {
		n := c.leader(1, 2, 3)
		follower := c.others(n.id)[0]
		away, _ := n.view().Region.PeerOn(follower)
		c.cut(away.StoreID)
		for i := range 50 {
			require.NoError(c, n.write(fmt.Sprint(i), "v"))
		}
		// await waits until exactly these peers are down and pending.
		await := func(ids ...uint64) {
			c.Helper()
			require.Eventually(c, func() bool {
				return slices.Equal(ids, n.view().Down) && slices.Equal(ids, n.view().Pending)
			}, 2*stepTimeout, tick)
		}
		await(away.ID)
		c.heal(away.StoreID)
		await()
	})
}
