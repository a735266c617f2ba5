// Hibernation: what an idle region costs, what wakes it up, and what happens if its leader's store
// is gone.

package store_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// hibernateTicks is the number of idle ticks after which a region hibernates in these tests.
const hibernateTicks = 15

// hibernates turns hibernation on.
func hibernates(cfg *store.Config) { cfg.HibernateTicks = hibernateTicks }

// idleCluster returns a cluster whose regions hibernate, led by store 1.
func idleCluster(t *testing.T, options storetest.Options) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	change := options.Config
	options.Config = func(cfg *store.Config) {
		hibernates(cfg)
		if change != nil {
			change(cfg)
		}
	}
	c := storetest.New(t, options)
	leader := c.Elect(1)
	c.Tick(2 * hibernateTicks)
	for _, s := range c.Stores {
		require.Zero(t, s.Core.Stats().AwakePeers, "store %d", s.ID)
	}
	return c, leader
}

// cost returns the number of messages sent and the number of ticks delivered to peers.
func cost(c *storetest.Cluster) (messages, ticks uint64) {
	for _, s := range c.Stores {
		stats := s.Core.Stats()
		messages += stats.MessagesSent
		ticks += stats.PeerTicks
	}
	return messages, ticks
}

func TestIdleRegionsCostOneHeartbeatPerStore(t *testing.T) {
	sizes := []int{10, 10_000}
	if !prerequisite.HasTime() {
		sizes[1] = 1000
	}
	for _, regions := range sizes {
		c, _ := idleCluster(t, storetest.Options{Stores: 2, Regions: regions, Config: neverOverloaded})
		messages, ticks := cost(c)
		c.Tick(100)
		messagesAfter, ticksAfter := cost(c)
		assert.Equal(t, uint64(100), messagesAfter-messages, "heartbeats and responses for %d regions", regions)
		assert.Zero(t, ticksAfter-ticks, "%d regions", regions)
	}
}

// The leader's store sends a heartbeat every 4 ticks, or 25 heartbeats in 100 ticks. The isolation
// drops one of them. The resulting gap of 8 ticks is shorter than the election timeout of 10.
func TestRarerStoreHeartbeatsTolerateOneLoss(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{
		Stores: 2,
		Config: func(cfg *store.Config) { cfg.Raft.HeartbeatTicks = heartbeatTicks },
	})
	messages, ticks := cost(c)
	c.Isolate(leader)
	c.Tick(4)
	c.Heal()
	c.Tick(96)
	messagesAfter, ticksAfter := cost(c)
	assert.Equal(t, uint64(25+24), messagesAfter-messages, "heartbeats and responses")
	assert.Zero(t, ticksAfter-ticks, "no peer wakes up")
}

func TestRequestsWakeRegion(t *testing.T) {
	for _, mode := range []raft.ReadMode{raft.ReadQuorum, raft.ReadLease} {
		c, leader := idleCluster(t, storetest.Options{
			Regions: 3,
			Config:  func(cfg *store.Config) { cfg.Raft.ReadMode = mode },
		})
		term := leader.View(2).Term
		leader.MustPut("b", "1")
		assert.Equal(t, 1, leader.Core.Stats().AwakePeers, "the other regions go on hibernating")
		c.Tick(3 * hibernateTicks)
		assert.Zero(t, leader.Core.Stats().AwakePeers)
		c.MustSucceed(leader.Read("b"))
		c.Tick(3 * hibernateTicks)
		assert.Equal(t, term, leader.View(2).Term, "the leader stays")
		for _, s := range c.Stores {
			assert.Equal(t, "1", s.Get("b"))
			assert.Zero(t, s.Core.Stats().AwakePeers)
		}
	}
}

// The request wakes the follower, which names the leader in its answer. The leader is not deposed.
func TestRequestToHibernatingFollower(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{})
	term := leader.View().Term
	r := c.Store(2).Put("k", "v")
	c.Run()
	notLeader, ok := storetest.ErrorAs[*region.NotLeaderError](r)
	require.True(t, ok)
	assert.Equal(t, uint64(1), notLeader.Leader.StoreID)
	c.Tick(5 * hibernateTicks)
	assert.Equal(t, term, leader.View().Term, "the leader stays")
	assert.Zero(t, leader.Core.Stats().AwakePeers+c.Store(2).Core.Stats().AwakePeers)
}

// A hibernating leader's lease expires even though the leader receives no ticks. Meanwhile, the
// others may have elected a new leader.
func TestHibernatingLeaderHasNoLease(t *testing.T) {
	c, old := idleCluster(t, storetest.Options{Config: func(cfg *store.Config) { cfg.Raft.ReadMode = raft.ReadLease }})
	assert.Less(t, old.View().LeaseUntil, old.Clock())
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && (m.From.StoreID == old.ID || m.To.StoreID == old.ID) {
			return storetest.Drop
		}
		return storetest.Deliver // the stores still respond, so nothing wakes the leader
	}
	c.Store(2).Read("k") // wakes a follower, which then can't reach its leader
	c.Tick(60)
	next := c.WaitForLeader()
	next.MustPut("k", "2")
	require.Zero(t, awakePeers(old))
	stale := old.Read("k")
	c.Run()
	assert.False(t, stale.Answered(), "no quorum has confirmed the old leader")
	assert.Less(t, old.View().LeaseUntil, old.Clock())
}

func TestRegionsElectLeadersWhenStoreOfLeadersIsGone(t *testing.T) {
	for name, fail := range map[string]func(c *storetest.Cluster, s *storetest.Store){
		"it crashes": func(_ *storetest.Cluster, s *storetest.Store) { s.Crash(storetest.LoseUnsynced) },
		"nothing from it arrives": func(c *storetest.Cluster, s *storetest.Store) {
			c.Network = lossyLinks(s.ID, 0)
		},
		"nothing from or to it passes": func(c *storetest.Cluster, s *storetest.Store) { c.Isolate(s) },
	} {
		t.Run(name, func(t *testing.T) {
			c, old := idleCluster(t, storetest.Options{Regions: 20})
			fail(c, old)
			c.Tick(3*10, c.Stores[1], c.Stores[2]) // an election timeout is less than twice 10 ticks
			for id := range uint64(20) {
				assert.True(t, c.Store(2).Leads(id+1) || c.Store(3).Leads(id+1), "region %d", id+1)
			}
		})
	}
}

// lossyLinks returns a network that drops all messages from one store (from) to another (to). An id
// of 0 matches any store.
func lossyLinks(from, to uint64) func(m *replica.Message) storetest.Delivery {
	return func(m *replica.Message) storetest.Delivery {
		if (from == 0 || m.From.StoreID == from) && (to == 0 || m.To.StoreID == to) {
			return storetest.Drop
		}
		return storetest.Deliver
	}
}

// One store no longer hears from the leaders, but the other store does. The leaders are not
// deposed.
func TestLeaderStaysWhenOneLinkIsCut(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{Regions: 3})
	term := leader.View().Term
	c.Network = lossyLinks(1, 3)
	c.Tick(10 * hibernateTicks)
	c.Heal()
	c.Tick(4 * hibernateTicks)
	assert.Equal(t, term, leader.View().Term)
	assert.Zero(t, leader.Core.Stats().AwakePeers, "the regions hibernate again")
}

func TestRestartWakesRegions(t *testing.T) {
	for id := range uint64(3) {
		t.Run(fmt.Sprintf("store %d", id+1), func(t *testing.T) {
			c, _ := idleCluster(t, storetest.Options{Regions: 3})
			c.Store(id + 1).Restart(storetest.LoseUnsynced)
			c.Tick(30)
			leader := c.WaitForLeader()
			leader.MustPut("b", "1")
			c.Tick(4 * hibernateTicks)
			for _, s := range c.Stores {
				assert.Equal(t, "1", s.Get("b"))
				assert.Zero(t, s.Core.Stats().AwakePeers, "store %d", s.ID)
			}
		})
	}
}

// A restarted store continues to send heartbeats for other regions. They don't count for the
// regions it led before the restart.
func TestHeartbeatOfRestartedStoreWakesItsFollowers(t *testing.T) {
	c, _ := idleCluster(t, storetest.Options{Regions: 3})
	follower := c.Store(2)
	c.Deliver(replica.Message{
		From:        region.Peer{StoreID: 1},
		To:          region.Peer{StoreID: 2},
		Incarnation: 99, // differs from store 1's real incarnation, as it would after a restart
		Kind:        replica.KindStoreHeartbeat,
	})
	c.Run()
	assert.Equal(t, 3, follower.Core.Stats().AwakePeers)
}

// answerAsRestarted tells store 1 that store 2 has a new incarnation.
func answerAsRestarted(c *storetest.Cluster) {
	c.Deliver(replica.Message{
		From:        region.Peer{StoreID: 2},
		To:          region.Peer{StoreID: 1},
		Incarnation: 99,
		Kind:        replica.KindStoreHeartbeatResp,
	})
	c.Run()
}

func TestAnswerOfRestartedStoreWakesLeaders(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{Regions: 3})
	answerAsRestarted(c)
	assert.Equal(t, 3, leader.Core.Stats().AwakePeers)
}

// For up to an election timeout, the leader still counts the follower on that store as active.
func TestAnswerOfRestartedStorePostponesHibernation(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{})
	leader.MustPut("a", "1")
	c.Tick(hibernateTicks - 2)
	answerAsRestarted(c)
	for tick := range hibernateTicks - 2 {
		c.Tick(1)
		require.Equal(t, 1, leader.Core.Stats().AwakePeers, "tick %d after the answer", tick+1)
	}
}

// A follower stays awake if the leader's last append before hibernation is lost, or if the follower
// is still busy. It then requests votes, and its leader responds with a heartbeat.
func TestFollowerThatMissesLastAppendDeposesNoLeader(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: hibernates})
	leader := c.Elect(1)
	term := leader.View().Term
	lost := 0
	c.Network = func(m *replica.Message) storetest.Delivery {
		isLastAppend := m.Incarnation != 0 && m.RegionID != 0
		if isLastAppend && m.To.StoreID == 3 && lost < 2 {
			lost++
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.Tick(15 * hibernateTicks)
	assert.Equal(t, 2, lost)
	assert.Equal(t, term, leader.View().Term)
	assert.Zero(t, c.Store(3).Core.Stats().AwakePeers)
}

// If a new leader hibernated immediately, the followers would receive its last append before
// applying its first entry and would keep ticking.
func TestNewLeaderHeartbeatsBeforeItHibernates(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: hibernates})
	c.Network = storetest.DropAll
	c.Tick(2 * hibernateTicks) // the peers are idle long enough to hibernate but don't elect a leader
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.From.StoreID == 3 && m.Raft.Type == raft.MsgAppResp {
			return storetest.Hold
		}
		return storetest.Deliver
	}
	leader := c.Elect(1)
	c.Heal()
	c.DeliverHeld()
	c.Run()
	assert.Equal(t, 1, leader.Core.Stats().AwakePeers)
}

// A restarted learner may not know that its last entries are committed, so it needs its leader. It
// can't wake the region by requesting votes, so it must do so some other way.
func TestRestartedLearnerWakesItsRegion(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: hibernates})
	leader, learner := c.Elect(1), c.Store(3)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 3))) // demotes the voter
	leader.MustPut("k", "v")
	c.Tick(2 * hibernateTicks)
	require.Zero(t, leader.Core.Stats().AwakePeers)
	learner.Restart(storetest.KeepAll)
	c.Tick(4 * hibernateTicks)
	assert.Equal(t, "v", learner.Get("k"))
	assert.Zero(t, learner.Core.Stats().AwakePeers, "it follows the leader again")
}

func TestRefusedWakeUpWakesNoPeer(t *testing.T) {
	for reason, change := range map[replica.Reason]func(*replica.Message){
		replica.BadMessage:    func(m *replica.Message) { m.Kind = replica.NumKinds },
		replica.OtherStore:    func(m *replica.Message) { m.To.StoreID = 2 },
		replica.UnknownRegion: func(m *replica.Message) { m.RegionID = 9 },
		replica.StalePeer:     func(m *replica.Message) { m.To.ID = 99 },
		replica.StaleEpoch:    func(m *replica.Message) { m.From.ID = 99 },
	} {
		c, leader := idleCluster(t, storetest.Options{})
		m := replica.Message{Kind: replica.KindWakeUp, RegionID: 1, From: storetest.Peer(1, 3), To: leader.View().Peer}
		change(&m)
		leader.Deliver(store.Receive{Message: &m})
		c.Run()
		assert.EqualValues(t, 1, leader.Core.Stats().Refused[reason], "%v", reason)
		assert.Zero(t, awakePeers(leader), "%v", reason)
	}
}

func TestRegionWithUnreachableMemberStaysAwakeUntilThatStoreIsDown(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: hibernates})
	leader := c.Elect(1)
	c.Isolate(c.Store(3))
	c.Tick(3 * hibernateTicks)
	assert.Equal(t, 1, leader.Core.Stats().AwakePeers)
	c.Tick(5 * hibernateTicks)
	assert.Zero(t, leader.Core.Stats().AwakePeers)
}

// The removed peer is hibernating and is never told of its removal. It is destroyed when the driver
// reports the scheduler's state for the region, which the driver does occasionally.
func TestHibernatingPeerIsRemoved(t *testing.T) {
	c, leader := idleCluster(t, storetest.Options{})
	gone := c.Store(3)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.To.StoreID == 3 && m.Kind == replica.KindRaft {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	leader.MustPut("k", "v") // the leader wakes up and learns that store 2 is responding
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	c.Tick(5 * hibernateTicks)
	require.Equal(t, 1, gone.Core.Stats().Peers)
	gone.Deliver(store.CurrentRegion{Region: leader.View().Region})
	c.Run()
	assert.Zero(t, gone.Core.Stats().Peers)
	assert.Zero(t, gone.Core.Stats().AwakePeers)
}

// A log compaction that is in progress when the region hibernates still finishes.
func TestHibernatingRegionTruncatesLog(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) {
		hibernates(cfg)
		shortLogs(cfg)
	}})
	leader := c.Elect(1)
	leader.HoldJobs = simstore.Is[store.SyncData]
	putMany(leader, 60)
	c.Tick(2 * hibernateTicks)
	require.Zero(t, leader.Core.Stats().AwakePeers)
	before := leader.LogState().Truncated.Index
	leader.HoldJobs = nil
	for _, j := range leader.Jobs {
		j.Held = false
	}
	c.Run()
	assert.Greater(t, leader.LogState().Truncated.Index, before)
}

// The isolated follower on store 3 delays compaction until the region has been idle long enough to
// hibernate. When the follower returns, the leader must compact its log first.
func TestLongLogIsCompactedBeforeRegionHibernates(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) {
		hibernates(cfg)
		cfg.Limits.CompactEntries = 10
		cfg.Limits.MaxLagEntries = 1000
	}})
	leader := c.Elect(1)
	c.Isolate(c.Store(3))
	putMany(leader, 30)
	c.Tick(2 * hibernateTicks)
	c.Heal()
	c.Tick(2)
	state := leader.LogState()
	assert.LessOrEqual(t, state.Last.Index-state.Truncated.Index, uint64(10))
	c.Tick(2 * hibernateTicks)
	assert.Zero(t, leader.Core.Stats().AwakePeers)
}

// Store 3 doesn't use hibernation, so its learner sends no wake-up. Only the store's new
// incarnation tells the leader about the restart.
func TestRestartOfAStoreWithoutHibernationWakesLeaders(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) {
		if cfg.StoreID == 3 {
			cfg.Rand = random // the default source repeats itself after a restart
		} else {
			hibernates(cfg)
		}
	}})
	leader, learner := c.Elect(1), c.Store(3)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 3))) // demotes the voter
	c.Tick(2 * hibernateTicks)
	require.Zero(t, leader.Core.Stats().AwakePeers)

	learner.Restart(storetest.KeepAll)
	c.Tick(20 * hibernateTicks)
	assert.Equal(t, leader.View().Peer, learner.View().Leader)
}
