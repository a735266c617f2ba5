// Tests that check that stores carry out the scheduler's balancing decisions on merges, leaders and
// hot regions. They run in real time.

package node

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/region"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/client"
	"tinykv/scheduler/cluster"
	scheduler "tinykv/scheduler/server"
)

var hotFlag = flag.Bool("hot", false, "run the tests of hot regions, which wait for several heartbeats")

// balanceTimeout bounds the wait for the balancer. It includes the minute after an election during
// which the balancer leaves a region alone.
const balanceTimeout = 5 * time.Minute

// balancedCluster is a scheduler, its balancer, and the stores a test adds.
type balancedCluster struct {
	t      *testing.T
	cfg    Config
	server *scheduler.Server
	pd     *client.Client // a scheduler client
}

// startBalanced starts a scheduler and one store with the given number of regions. The regions are
// split at the keys "1", "2" and so on.
func startBalanced(t *testing.T, opts balance.Options, regions int) *balancedCluster {
	t.Helper()
	server, addr := startSchedulerWith(t, opts)
	c := &balancedCluster{t: t, cfg: config(t), server: server, pd: schedulerClient(t, addr)}
	c.cfg.Schedulers = []string{addr}
	c.cfg.TickInterval = 50 * time.Millisecond
	c.addStore()
	var keys [][]byte
	for i := 1; i < regions; i++ {
		keys = append(keys, fmt.Append(nil, i))
	}
	require.Eventually(t, func() bool {
		_, percentDone, _ := c.pd.SplitRegions(step(t), keys)
		return percentDone == 100
	}, stepTimeout, 10*time.Millisecond)
	return c
}

// addStore starts another store and returns its ID.
func (c *balancedCluster) addStore() uint64 {
	c.cfg.DataDir = c.t.TempDir()
	return start(c.t, c.cfg).StoreID()
}

// await waits until isDone accepts the scheduler's list of regions.
func (c *balancedCluster) await(what string, isDone func([]client.RegionInfo) bool) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		regions, err := c.pd.ScanRegions(step(c.t), region.Range{}, 100)
		return err == nil && len(regions) > 0 && isDone(regions)
	}, balanceTimeout, 50*time.Millisecond, what)
}

// keyOfRegion returns a key in region i created by startBalanced, counting from 0.
func keyOfRegion(i int) []byte { return fmt.Appendf(nil, "%d-key", i) }

func TestSmallRegionsOfTwoStoresMerge(t *testing.T) {
	c := startBalanced(t, balance.Options{Replicas: 1, MaxMergeMiB: 1, SplitMergeInterval: 2 * time.Second}, 4)
	c.addStore()
	kv := connect(t, c.cfg.Schedulers[0])
	for i := range 4 {
		require.Eventually(t, func() bool { return kv.Put(step(t), keyOfRegion(i), []byte("v")) == nil },
			stepTimeout, time.Millisecond)
	}
	c.await("one region", func(regions []client.RegionInfo) bool {
		return regions[0].Region.Range.Equal(region.Range{}) // the entire key range
	})
	for i := range 4 {
		value, _, err := kv.Get(step(t), keyOfRegion(i))
		require.NoError(t, err)
		assert.Equal(t, "v", string(value))
	}
}

func TestLeadersFollowThePolicyOfAStore(t *testing.T) {
	c := startBalanced(t, balance.Options{}, 2)
	c.addStore()
	id := c.addStore()
	require.NoError(t, c.server.SetLeaderPolicy(id, cluster.GrantLeaders))
	c.await("granted", func(r []client.RegionInfo) bool {
		return r[0].Leader.StoreID == id && r[1].Leader.StoreID == id
	})
	require.NoError(t, c.server.SetLeaderPolicy(id, cluster.EvictLeaders))
	c.await("evicted", func(r []client.RegionInfo) bool {
		return r[0].Leader.StoreID != id && r[1].Leader.StoreID != id
	})
}

// Two regions start on the same store, and both come under heavy load. With only two regions, the
// balancer has no reason to even out bytes or leader counts, so if the leaders end up on different
// stores, the load is the cause.
func TestHotRegionsMoveApart(t *testing.T) {
	if !*hotFlag {
		t.Skip("takes a minute: make stress NAME=placement")
	}
	for name, replicas := range map[string]int{"reads": 3, "writes": 1} {
		t.Run(name, func(t *testing.T) {
			c := startBalanced(t, balance.Options{Replicas: replicas}, 2)
			kv := connect(t, c.cfg.Schedulers[0])
			value := make([]byte, 32<<10)
			for i := range 2 {
				require.NoError(t, kv.Put(step(t), keyOfRegion(i), value))
			}
			c.addStore()
			c.addStore()
			c.await("different leaders", func(r []client.RegionInfo) bool {
				// Each check also generates the load that keeps both regions hot.
				for i := range 2 {
					if name == "reads" {
						_, _, _ = kv.Get(step(t), keyOfRegion(i))
					} else {
						_ = kv.Put(step(t), keyOfRegion(i), value)
					}
				}
				return r[0].Leader.StoreID != r[1].Leader.StoreID
			})
		})
	}
}
