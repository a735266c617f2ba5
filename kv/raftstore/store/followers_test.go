// Hibernation while a member's store is down.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/raft"
)

// outageTicks is long enough for a store to count as down and for a few regions to hibernate.
const outageTicks = 100

func awakePeers(stores ...*storetest.Store) (n int) {
	for _, s := range stores {
		n += s.Core.Stats().AwakePeers
	}
	return n
}

func TestMessagesDoNotGrowWithTheRegionsWhileAStoreIsDown(t *testing.T) {
	for _, regions := range []int{10, 500} {
		c, leader := idleCluster(t, storetest.Options{Regions: regions, Quiet: true})
		c.Store(3).Crash(storetest.LoseUnsynced)
		c.Tick(outageTicks)
		c.Sent = nil
		c.Tick(100)
		assert.Equal(t, 150, len(c.Sent), "two heartbeats and one answer every two ticks, for %d regions", regions)
		assert.Zero(t, awakePeers(leader, c.Store(2)))
	}
}

func TestNewLeaderHibernatesAndReportsTheLostStore(t *testing.T) {
	c, old := idleCluster(t, storetest.Options{})
	old.Crash(storetest.LoseUnsynced)
	c.Tick(outageTicks)
	assert.Zero(t, awakePeers(c.Others(old)...))
	assert.Equal(t, []uint64{storetest.Peer(1, old.ID).ID}, c.WaitForLeader().View().Down)
}

func TestStoreThatRespondsAgainCatchesUp(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{})
	c.Isolate(c.Store(3))
	leader.MustPut("k", "v")
	c.Tick(outageTicks)
	require.Zero(t, awakePeers(leader))

	c.Heal()
	c.Network = storetest.DropTypes(raft.MsgPreVote) // so only the leader's store can wake the region
	c.Tick(2 * hibernateTicks)
	assert.Equal(t, "v", c.Store(3).Get("k"))
	assert.Empty(t, leader.View().Down)
	assert.Empty(t, leader.View().Pending)
}

func TestLeaderThatHibernatesWithoutAMemberStepsDownWithoutAMajority(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{})
	c.Store(3).Crash(storetest.LoseUnsynced)
	c.Tick(outageTicks)
	require.Zero(t, awakePeers(leader))
	c.Store(2).Crash(storetest.LoseUnsynced)
	c.Tick(3 * 10) // one election timeout to wake up, and up to two to notice that there is no quorum
	assert.False(t, leader.Leads())
}

// No store-level event would wake the leader when this peer responds again.
func TestSilentPeerOnAStoreThatRespondsKeepsItsRegionAwake(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{Regions: 2})
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && m.To.StoreID == 3 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	leader.MustPut("a", "1")
	c.Tick(2 * outageTicks)
	assert.Equal(t, 1, awakePeers(leader))
}
