// Paced waking: a fault that affects all regions wakes them a few at a time, without missing any.

package store_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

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

const (
	pacedRegions = 300
	maxAwake     = 40
	lastPacedKey = "z00300"
	lastStalled  = 50

	heartbeatTicks = 2 // as in a real store
)

// neverOverloaded lets all peers tick from the start, as Cluster.Elect expects.
func neverOverloaded(cfg *store.Config) { cfg.Limits.MaxAwake = math.MaxInt }

// pacedCluster returns a cluster with far more regions than may be awake at once. They are all
// hibernating, and store 1 leads them.
func pacedCluster(t *testing.T, changes ...func(cfg *store.Config)) *storetest.Cluster {
	c := storetest.New(t, storetest.Options{Regions: pacedRegions, Quiet: true, Config: func(cfg *store.Config) {
		hibernates(cfg)
		cfg.Limits.MaxAwake = maxAwake
		cfg.Raft.ReadMode = raft.ReadLease
		cfg.Raft.HeartbeatTicks = heartbeatTicks
		for _, change := range changes {
			change(cfg)
		}
	}})
	tickPaced(t, c)
	for id := uint64(1); id <= pacedRegions; id++ {
		for _, s := range c.Stores[1:] {
			if s.Leads(id) {
				c.MustSucceed(s.TransferLeader(c.Store(1), id))
			}
		}
	}
	c.Tick(outageTicks)
	require.Equal(t, pacedRegions, ledBy(c.Store(1)))
	require.Zero(t, awakePeers(c.Stores...))
	return c
}

// tickPaced ticks until every peer has had its turn, checking that only a few are awake at any
// time. Each of the three stores also wakes peers on the other two.
func tickPaced(t *testing.T, c *storetest.Cluster) {
	t.Helper()
	for tick := range 2 * pacedRegions {
		c.Tick(1)
		for _, s := range c.Stores {
			if s.Running() {
				require.LessOrEqual(t, awakePeers(s), 3*maxAwake, "store %d at tick %d", s.ID, tick)
			}
		}
	}
}

func ledBy(stores ...*storetest.Store) (n int) {
	for _, s := range stores {
		for id := range s.Views {
			if s.Leads(id) {
				n++
			}
		}
	}
	return n
}

func TestFailoverElectsAllLeadersAFewAtATime(t *testing.T) {
	c := pacedCluster(t)
	c.Store(1).Crash(storetest.LoseUnsynced)
	tickPaced(t, c)
	assert.Equal(t, pacedRegions, ledBy(c.Stores[1:]...))
	assert.Zero(t, awakePeers(c.Stores[1:]...))
}

func TestRegionWithARequestSkipsTheBacklog(t *testing.T) {
	c := pacedCluster(t)
	c.Store(1).Crash(storetest.LoseUnsynced)
	c.Tick(20)
	c.Store(2).Put(lastPacedKey, "v")
	c.Tick(2)
	assert.True(t, c.Store(2).Leads(pacedRegions))
	assert.Greater(t, c.Store(2).Core.Stats().BacklogPeers, pacedRegions/2)
}

func TestReturningStoreCatchesUpInEveryRegion(t *testing.T) {
	c := pacedCluster(t)
	leader, absent := c.Store(1), c.Store(3)
	absent.Crash(storetest.LoseUnsynced)
	putEverywhere(leader)
	c.Tick(outageTicks)
	absent.Start()
	tickPaced(t, c)
	assert.Equal(t, leader.Pairs(), absent.Pairs())
	assert.Zero(t, awakePeers(c.Stores...))
}

func TestPeersWithoutAMajorityTakeTurns(t *testing.T) {
	c := pacedCluster(t)
	c.Store(2).Crash(storetest.LoseUnsynced)
	c.Store(3).Crash(storetest.LoseUnsynced)
	tickPaced(t, c)
	require.Zero(t, ledBy(c.Store(1)))

	c.Sent = nil
	tickPaced(t, c)
	campaigned := map[uint64]bool{}
	for _, m := range c.SentBy(c.Store(1), raft.MsgPreVote) {
		campaigned[m.RegionID] = true
	}
	assert.Equal(t, pacedRegions, len(campaigned))
}

func TestBacklogMovesWhileClientsKeepTheStoreOverloaded(t *testing.T) {
	c := pacedCluster(t)
	leader := c.Store(1)
	c.Store(3).Crash(storetest.LoseUnsynced)
	for range pacedRegions {
		for id := range uint64(2 * maxAwake) {
			leader.TransferLeader(leader, id+1) // a request that only wakes the peer
		}
		c.Tick(1)
	}
	assert.NotEmpty(t, leader.View(pacedRegions).Down)
}

// The last append commits the put. A follower that stayed awake to apply it would campaign.
func TestSpreadPutsNeedFewHeartbeatsAndNoElections(t *testing.T) {
	c := pacedCluster(t)
	c.Sent = nil
	for id := 2; id <= pacedRegions; id++ {
		c.Store(1).Put(fmt.Sprintf("z%05d", id), "v")
		if id%10 == 0 {
			c.Run()
			c.Tick(1)
		}
	}
	assert.Zero(t, awakePeers(c.Stores...))
	c.Tick(outageTicks)
	assert.Less(t, len(c.SentBy(c.Store(1), raft.MsgHeartbeat)), pacedRegions/10)
	assert.Zero(t, len(c.SentBy(c.Store(2), raft.MsgPreVote)))
}

// stalledFollowers returns a cluster whose leaders are hibernating after some puts. The followers
// can't hibernate because their stores aren't applying the puts. The last put goes to region
// lastStalled.
func stalledFollowers(t *testing.T) *storetest.Cluster {
	c := pacedCluster(t, func(cfg *store.Config) { cfg.AsyncApply = true })
	c.Sent = nil
	for _, s := range c.Stores[1:] {
		s.HoldJobs = simstore.Is[store.Apply]
	}
	for id := lastStalled - maxAwake/2 + 1; id <= lastStalled; id++ {
		c.Store(1).Put(fmt.Sprintf("z%05d", id), "v")
	}
	c.Run()
	c.Tick(outageTicks)
	require.Zero(t, awakePeers(c.Store(1)))
	require.Equal(t, maxAwake/2, awakePeers(c.Store(2)))
	return c
}

func TestWriteStallOnFollowersCausesNoElections(t *testing.T) {
	c := stalledFollowers(t)
	for _, s := range c.Stores[1:] {
		assert.Zero(t, len(c.SentBy(s, raft.MsgPreVote)), "store %d", s.ID)
	}
}

func TestFollowersInAWriteStallNoticeThatTheirLeaderIsLost(t *testing.T) {
	c := stalledFollowers(t)
	c.Store(1).Crash(storetest.LoseUnsynced)
	c.Tick(outageTicks)
	assert.True(t, c.Store(2).Leads(lastStalled) || c.Store(3).Leads(lastStalled))
}

// No follower hibernates, so no store monitors heartbeats from the leader's store.
func TestWriteStallOfAllFollowersDoesNotHideTheLossOfTheLeader(t *testing.T) {
	c := storetest.New(t, storetest.Options{Quiet: true, Config: func(cfg *store.Config) {
		hibernates(cfg)
		cfg.AsyncApply = true
	}})
	leader := c.Elect(1)
	for _, s := range c.Others(leader) {
		s.HoldJobs = simstore.Is[store.Apply]
	}
	leader.MustPut("k", "v")
	for tick := 0; awakePeers(leader) > 0; tick++ {
		require.Less(t, tick, outageTicks, "the leader must hibernate")
		c.Tick(1)
	}
	leader.Crash(storetest.LoseUnsynced)
	c.Tick(outageTicks)
	assert.True(t, c.Store(2).Leads() || c.Store(3).Leads())
}

// The last append is stale by the time the follower has applied its entries.
func TestEndOfAWriteStallIsNoSignOfLifeFromTheLeadersStore(t *testing.T) {
	const electionTicks = 10
	c := stalledFollowers(t)
	c.Store(1).Crash(storetest.LoseUnsynced)
	c.Tick(electionTicks / 2)
	for _, s := range c.Stores[1:] {
		s.HoldJobs = nil
		for _, job := range s.Jobs {
			job.Held = false
		}
	}
	c.Run()
	require.Zero(t, awakePeers(c.Store(2)))
	c.Tick(electionTicks/2 + 1)
	assert.NotZero(t, awakePeers(c.Store(2)), "the silence counts from the crash")
}

func TestBriefSilenceOfAStoreCostsFewElections(t *testing.T) {
	c := pacedCluster(t)
	c.Isolate(c.Store(1))
	c.Tick(20)
	c.Heal()
	c.Tick(2*heartbeatTicks + 1) // until one tick after the store's next heartbeat
	for _, s := range c.Stores {
		// Only the new leaders are still waiting, to bring their followers on store 1 up to date.
		assert.LessOrEqual(t, s.Core.Stats().BacklogPeers, ledBy(s), "store %d", s.ID)
	}
	tickPaced(t, c)
	assert.Equal(t, pacedRegions, ledBy(c.Stores...))
	assert.LessOrEqual(t, ledBy(c.Stores[1:]...), 2*maxAwake)
}

// The store is never silent for long, but it is no longer the leader.
func TestQuickRestartOfTheLeadersStoreLeavesNoRegionWithoutALeader(t *testing.T) {
	c := pacedCluster(t)
	c.Store(1).Restart(storetest.LoseUnsynced)
	tickPaced(t, c)
	assert.Equal(t, pacedRegions, ledBy(c.Stores...))
	assert.Zero(t, awakePeers(c.Stores...))
}

func TestPeerKeepsItsPlaceInTheBacklog(t *testing.T) {
	c := pacedCluster(t)
	s := c.Store(2)
	c.Isolate(s)
	s.Restart(storetest.KeepAll)
	const first = maxAwake + 10 // near the front of the backlog
	for range 30 {
		s.Deliver(store.UnknownRegion{RegionID: first})
		c.Tick(1)
	}
	assert.Equal(t, raft.StatePreCandidate, s.View(first).State)
}

// Store 3 can't vote in the new region until it has applied the split in the old one.
func TestRegionWithARequestDoesNotWaitForAMissedSplitInTheBacklog(t *testing.T) {
	c := pacedCluster(t)
	const key = lastPacedKey + "x"
	c.Store(3).Crash(storetest.LoseUnsynced)
	c.MustSucceed(c.Store(1).Split(pacedRegions, key))
	tickPaced(t, c)

	c.Store(1).Crash(storetest.LoseUnsynced)
	c.Store(3).Start()
	for range 60 {
		c.Store(2).Put(key, "v")
		c.Tick(1)
	}
	c.MustSucceed(c.Store(2).Put(key, "v"))
	assert.Greater(t, c.Store(2).Core.Stats().BacklogPeers, pacedRegions/4)
}

func TestMessageForTheKeysOfAllRegionsWakesAFew(t *testing.T) {
	c := pacedCluster(t)
	const wide = pacedRegions + 1
	from, to := storetest.Peer(wide, 1), storetest.Peer(wide, 3)
	c.Store(3).Deliver(store.Receive{Message: &replica.Message{
		RegionID: wide,
		From:     from,
		To:       to,
		Epoch:    region.Epoch{ConfVer: 1, Version: wide},
		Range:    &region.Range{},
		Raft:     raft.Message{Type: raft.MsgPreVote, From: from.ID, To: to.ID, Term: 9},
	}})
	c.Tick(1)
	assert.Greater(t, c.Store(3).Core.Stats().BacklogPeers, pacedRegions/2)
}

// tickWithSlowCPUs is like Cluster.Tick, but some stores spend time on every message they send or
// receive. They can keep about a sixth of the regions awake.
func tickWithSlowCPUs(c *storetest.Cluster, ticks int, slow []*storetest.Store) {
	const timePerMessage = 5 * storetest.TickInterval / pacedRegions
	busyUntil := map[uint64]time.Duration{}
	for range ticks {
		for _, s := range c.Stores {
			s.Tick()
			if s.Clock() < busyUntil[s.ID] {
				continue
			}
			c.Sent = nil
			received := len(s.Inbox)
			s.Turn()
			s.FinishTurn()
			if slices.Contains(slow, s) {
				busyUntil[s.ID] = s.Clock() + time.Duration(received+len(c.Sent))*timePerMessage
			}
		}
	}
}

// useAll wakes all peers on a store, as requests would.
func useAll(s *storetest.Store) {
	for id := range uint64(pacedRegions) {
		s.TransferLeader(s, id+1)
	}
}

func TestOverloadEndsWithItsCause(t *testing.T) {
	for _, slow := range prerequisite.Size([]int{2}, []int{1, 2, 3}) {
		t.Run(fmt.Sprint(slow, " slow stores"), func(t *testing.T) {
			c := pacedCluster(t)
			c.Store(1).Restart(storetest.KeepAll)
			for _, s := range c.Stores {
				useAll(s)
			}
			tickWithSlowCPUs(c, 1500, c.Stores[:slow])
			assert.Equal(t, pacedRegions, ledBy(c.Stores...))
			assert.Zero(t, awakePeers(c.Stores...))
		})
	}
}

// overloadedLeader returns a store whose leaders are all awake and hold leases.
func overloadedLeader(t *testing.T) (*storetest.Cluster, *storetest.Store) {
	c := pacedCluster(t)
	leader := c.Store(1)
	useAll(leader)
	c.Tick(heartbeatTicks + 1)
	require.Greater(t, leader.View().LeaseUntil, leader.Clock())
	return c, leader
}

func TestOverloadedStoreDoesNotMakeUpForLateTicks(t *testing.T) {
	c, leader := overloadedLeader(t)
	before := leader.Core.Stats().PeerTicks
	leader.Pause(8 * storetest.TickInterval)
	c.Run()
	assert.EqualValues(t, pacedRegions, leader.Core.Stats().PeerTicks-before)
}

func TestMissedTicksDoNotMoveTheEndOfALease(t *testing.T) {
	c, leader := overloadedLeader(t)
	end := leader.View().LeaseUntil
	c.Isolate(leader)
	leader.Pause(3 * storetest.TickInterval)
	c.Run()
	assert.Equal(t, end, leader.View().LeaseUntil)
}

func TestResponsesFromBeforeAPauseGiveAnOverloadedStoreNoLease(t *testing.T) {
	c, leader := overloadedLeader(t)
	holdMessagesTo(leader)
	c.Tick(heartbeatTicks)
	require.NotEmpty(t, c.Held)

	leader.Pause(time.Minute)
	c.DeliverHeld()
	read := leader.Read("a")
	c.Run()
	require.True(t, leader.Leads())
	assert.Zero(t, leader.View().LeaseUntil)
	assert.False(t, read.Answered())
}

func TestLateVoteDoesNotWakeACandidateInTheBacklog(t *testing.T) {
	c := pacedCluster(t)
	s := c.Store(2)
	c.Store(1).Crash(storetest.LoseUnsynced)
	holdMessagesTo(s)
	c.Tick(100)
	c.Held = slices.DeleteFunc(c.Held, func(m replica.Message) bool { return m.Raft.Type != raft.MsgPreVoteResp })
	require.NotEmpty(t, c.Held)

	before := awakePeers(s)
	c.DeliverHeld()
	c.Run()
	assert.Equal(t, before, awakePeers(s))
}

func holdMessagesTo(s *storetest.Store) {
	s.Cluster.Network = func(m *replica.Message) storetest.Delivery {
		if m.To.StoreID == s.ID {
			return storetest.Hold
		}
		return storetest.Deliver
	}
}

// The leader applies a demotion just after a tick that allows it to hibernate early. It must stay
// awake until another tick has examined the new learner.
func TestDemotedPeerIsNotPendingAfterEarlyHibernation(t *testing.T) {
	c := pacedCluster(t)
	leader := c.Store(1)
	leader.TransferLeader(leader) // wakes region 1
	c.Run()
	c.Tick(heartbeatTicks)
	for id := 27; id < 37; id++ { // wakes enough regions for early hibernation
		leader.Put(fmt.Sprintf("z%05d", id), "v")
	}
	holdMessagesTo(leader)
	demotion := leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 3))
	c.Run()
	c.Heal()
	c.DeliverHeld()
	c.Tick(outageTicks)
	require.True(t, demotion.OK())
	require.Zero(t, awakePeers(c.Stores...))
	assert.Empty(t, leader.View().Pending)
}
