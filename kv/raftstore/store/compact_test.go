// Tests of Limits.StoreCompactBytes, the combined limit for all logs on a store.

package store_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

const (
	limitedRegions = 8                   // regions in limitedCluster
	storeLogKiB    = 64                  // its limit for all logs on a store
	toleratedKiB   = storeLogKiB * 5 / 4 // the logs may slightly exceed the limit before they are compacted
)

// limitedCluster returns a cluster of hibernating regions whose logs have only a combined limit.
func limitedCluster(t *testing.T) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	return idleCluster(t, storetest.Options{Regions: limitedRegions, Config: func(cfg *store.Config) {
		cfg.Limits.StoreCompactBytes = storeLogKiB << 10
	}})
}

// writeKiB writes n values of 1 KiB to a region.
func writeKiB(leader *storetest.Store, regionID uint64, n int) {
	key := fmt.Sprintf("%c0", 'a'+regionID-1) // "a0" is in region 1, "b0" in region 2, and so on
	for range n {
		leader.MustPut(key, strings.Repeat("v", 1<<10))
	}
}

// logKiB returns the size of the data in the logs of the regions whose ids are in [from, to].
func logKiB(s *storetest.Store, from, to uint64) int {
	bytes := 0
	for id := from; id <= to; id++ {
		for _, e := range s.Entries(id) {
			bytes += len(e.Data)
		}
	}
	return bytes >> 10
}

func TestLogsOfAllRegionsShareOneLimitAndOneSync(t *testing.T) {
	c, leader := limitedCluster(t)
	const rounds = 100
	for range rounds {
		for id := range uint64(limitedRegions) {
			writeKiB(leader, id+1, 1)
		}
		c.Tick(3)
		for _, s := range c.Stores {
			require.LessOrEqual(t, logKiB(s, 1, limitedRegions), toleratedKiB, "KiB in the logs of store %d", s.ID)
		}
	}

	// Each time the logs reach the limit, one data sync covers all regions. The test allows a
	// quarter more syncs.
	const timesFull = rounds * limitedRegions / storeLogKiB
	for _, s := range c.Stores {
		assert.LessOrEqual(t, int(s.Core.Stats().DataSyncs), timesFull*5/4, "data syncs of store %d", s.ID)
	}
}

// Region 1 hibernates with a large log and region 2 with a small one. Writes to region 3 then
// exceed the store's limit. Region 1 must wake up to compact, and region 2 must not.
func TestStoreLimitWakesOnlyRegionsWithLargeLogs(t *testing.T) {
	c, leader := limitedCluster(t)
	writeKiB(leader, 1, 40)
	writeKiB(leader, 2, 1)
	c.Tick(2 * hibernateTicks)
	require.Zero(t, leader.Core.Stats().AwakePeers)
	writeKiB(leader, 3, 40)
	c.Tick(3)
	for _, s := range c.Stores {
		assert.Zero(t, logKiB(s, 1, 1), "KiB in the log of region 1 on store %d", s.ID)
		assert.Equal(t, 2, s.Core.Stats().AwakePeers, "only regions 1 and 3 are awake on store %d", s.ID)
	}
	c.Tick(2 * hibernateTicks)
	assert.Zero(t, leader.Core.Stats().AwakePeers, "both hibernate again")
}

// Store 3 misses writes to region 1 that total a quarter of the limit. The other regions then
// exceed the limit several times. Compacting them is enough, so store 3 doesn't need a snapshot.
func TestStoreLimitKeepsFewEntriesThatFollowerLacks(t *testing.T) {
	c, leader := limitedCluster(t)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && m.To.StoreID == 3 && m.Raft.Type == raft.MsgApp {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	writeKiB(leader, 1, storeLogKiB/4)
	for range storeLogKiB {
		writeKiB(leader, 2, 4)
		c.Tick(1)
	}
	c.Heal()
	c.Tick(20)
	assert.Zero(t, leader.Core.Stats().SnapshotsSent)
	assert.Equal(t, leader.Pairs(), c.Store(3).Pairs())
}

func TestStoreLimitHoldsWhileAFollowerGetsNoEntries(t *testing.T) {
	for _, answers := range []bool{false, true} {
		t.Run(fmt.Sprint("it answers heartbeats: ", answers), func(t *testing.T) {
			c, leader := limitedCluster(t)
			c.Network = func(m *replica.Message) storetest.Delivery {
				if m.To.StoreID != 3 || answers && m.Raft.Type == raft.MsgHeartbeat {
					return storetest.Deliver
				}
				return storetest.Drop
			}
			for range 50 {
				for id := range uint64(limitedRegions) {
					writeKiB(leader, id+1, 1)
				}
				c.Tick(3)
				for _, s := range c.Stores {
					require.LessOrEqual(t, logKiB(s, 1, limitedRegions), toleratedKiB, "KiB on store %d", s.ID)
				}
			}
			c.Heal()
			c.Tick(300)
			assert.Equal(t, leader.Pairs(), c.Store(3).Pairs())
		})
	}
}

func TestStoreLimitKeepsTheEntriesAfterASnapshotInFlight(t *testing.T) {
	c, leader := limitedCluster(t)
	exceedLimit := func() {
		for range 20 {
			writeKiB(leader, 1, storeLogKiB/8)
			c.Tick(1)
		}
	}
	c.Isolate(c.Store(3))
	exceedLimit()

	leader.HoldJobs = simstore.Is[store.Stream]
	c.Heal()
	c.Tick(10)
	require.Len(t, leader.Jobs, 1, "the snapshot is in flight")
	first := leader.LogState(1).Last.Index
	exceedLimit()
	assert.LessOrEqual(t, leader.LogState(1).Truncated.Index, first)
}

// missWrites isolates store 3 and writes a total of kib KiB across all regions.
func missWrites(c *storetest.Cluster, leader *storetest.Store, kib int) {
	c.Isolate(c.Store(3))
	for range kib / limitedRegions {
		for id := range uint64(limitedRegions) {
			writeKiB(leader, id+1, 1)
		}
		c.Tick(3)
	}
}

func TestLogsWaitForAFollowerWhileTheDisksHaveRoom(t *testing.T) {
	c, leader := limitedCluster(t)
	leader.Deliver(store.DiskSpace{HasRoom: true})
	missWrites(c, leader, 4*storeLogKiB)
	c.Heal()
	c.Tick(300)
	assert.Zero(t, leader.Core.Stats().SnapshotsSent)
	assert.Equal(t, leader.Pairs(), c.Store(3).Pairs())
	assert.LessOrEqual(t, logKiB(leader, 1, limitedRegions), toleratedKiB, "KiB after the follower has caught up")
}

// A restart reads all logs, so they can't grow without bound, however large the disk is.
func TestLogsThatWaitHaveALimitEvenIfTheDisksHaveRoom(t *testing.T) {
	c, leader := limitedCluster(t)
	leader.Deliver(store.DiskSpace{HasRoom: true})
	missWrites(c, leader, 6*storeLogKiB)
	assert.LessOrEqual(t, logKiB(leader, 1, limitedRegions), 5*storeLogKiB)
}

func TestLogsThatWaitShrinkWithoutAWriteWhenTheSpaceIsNeeded(t *testing.T) {
	c, leader := limitedCluster(t)
	leader.Deliver(store.DiskSpace{HasRoom: true})
	missWrites(c, leader, 4*storeLogKiB)
	c.Tick(2 * hibernateTicks)
	require.Greater(t, logKiB(leader, 1, limitedRegions), toleratedKiB)
	leader.Deliver(store.DiskSpace{HasRoom: false})
	c.Tick(3)
	assert.LessOrEqual(t, logKiB(leader, 1, limitedRegions), toleratedKiB)
}
