// Region hibernation, with the real loop and transport.

package raftstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Lease reads don't go through the loop, so a region that serves only lease reads could look idle
// to it. The region must not hibernate, because it would lose its lease.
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
