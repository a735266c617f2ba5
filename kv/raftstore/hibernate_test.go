// Regions that hibernate, with the real loop and transport.

package raftstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Reads by lease don't go through the loop, so a region that serves only such reads could look idle
// to the loop. The region must not hibernate, because it would lose its lease.
func TestRegionInUseKeepsItsLease(t *testing.T) {
	runCluster(t, func(o *Options) { o.HibernateTicks = 30 }, func(c *cluster) {
		leader := c.leader(1, 2, 3)
		require.NoError(c, leader.write("k", "v"))
		time.Sleep(5 * tick)
		for range 100 {
			snap, ok := leader.store.byLease(leader.rc())
			require.True(c, ok)
			snap.Close()
			leader.assertValue("k", "v")
			time.Sleep(5 * tick)
		}

		time.Sleep(50 * tick) // longer than HibernateTicks
		_, ok := leader.store.byLease(leader.rc())
		assert.False(c, ok, "an idle region hibernates without a lease")
		leader.assertValue("k", "v")
	})
}
