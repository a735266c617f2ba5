// What wakes a region, and what the region knows about elapsed time. A solution that never
// hibernates passes these tests.
//
// The functions elected and idle (see hibernate_test.go) start a cluster with the given number of
// regions, all led by store 1. When idle returns, the regions are hibernating. checkAwake(s, 0,
// why) checks that all peers on a store are currently awake.
//
// An incarnation is the number a store chooses at startup. A "last append" is the message a leader
// sends to start hibernation. It carries the incarnation, as does a heartbeat between stores.

package stage5e_test

import (
	"fmt"
	"testing"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// storeHeartbeat returns a heartbeat from one store to another.
func storeHeartbeat(from, to, incarnation uint64) replica.Message {
	return replica.Message{
		Kind:        replica.KindStoreHeartbeat,
		From:        region.Peer{StoreID: from},
		To:          region.Peer{StoreID: to},
		Incarnation: incarnation,
	}
}

func TestPutWakesRegion(t *testing.T) {
	c, leader := idle(t, wakes, 1)
	leader.MustPut("k", "v")
	for _, s := range c.Stores {
		checkAwake(s, heartbeatTicks, "the region is in use")
	}
	for _, m := range c.Sent {
		c.Check(m.Incarnation == 0, "no message with an incarnation: no region is hibernating", "%s",
			storetest.FormatMessage(&m))
	}
}

func TestMessagesWakePeer(t *testing.T) {
	for _, tt := range []struct {
		to uint64       // the receiving store: 1 leads, 2 follows
		m  raft.Message // from store 3; the test adds the leader's term to its Term
	}{
		{1, raft.Message{Type: raft.MsgPreVote, Term: 1}},
		{1, raft.Message{Type: raft.MsgVote}},
		{1, raft.Message{Type: raft.MsgAppResp, Reject: true}},
		{1, raft.Message{Type: raft.MsgHeartbeatResp, Term: 1}},
		{2, raft.Message{Type: raft.MsgHeartbeatResp}},
	} {
		c, leader := idle(t, wakes, 1)
		tt.m.Term += leader.View().Term
		deliver(c, storetest.Message(3, tt.to, tt.m))
		checkAwake(c.Store(tt.to), 0, "it didn't expect this message")
	}

	// The sender has missed an election, and only the leader's heartbeats can tell it the term.
	c, leader := idle(t, wakes, 1)
	deliver(c, storetest.Message(3, 1, raft.Message{Type: raft.MsgVote, Term: leader.View().Term - 1}))
	checkAwake(leader, 0, "a member is still in an earlier term")
}

// A read wakes a leader that has just started hibernating. Its lease expiry time must not change.
// The network drops all messages, so nothing can renew the lease.
func TestWakingDoesNotMoveLease(t *testing.T) {
	c, leader := elected(t, clock, 1)
	c.Tick(hibernateTicks + 2)
	c.Network = storetest.DropAll
	c.Tick(2)
	before := leader.View().LeaseUntil
	leader.Read("k")
	c.Run()
	for leader.Clock() < before {
		c.Check(leader.View().LeaseUntil == before, fmt.Sprintf("the lease still ends at %v", before), "at %v",
			leader.View().LeaseUntil)
		c.Tick(1)
	}
}

// A request wakes a follower that has been hibernating for several election timeouts. Its election
// timeout must be measured from the last heartbeat sent by the leader's store.
func TestWokenFollowerDoesNotCampaignAtOnce(t *testing.T) {
	c, _ := idle(t, clock, 1)
	c.Tick(3 * electionTicks)
	c.Store(2).Put("k", "v")
	c.Run()
	c.Tick(electionTicks - storeHeartbeatTicks - 1)
	votes := c.SentBy(c.Store(2), raft.MsgPreVote)
	c.Check(len(votes) == 0, "no campaign: the leader's store was alive less than an election timeout ago",
		"%d vote requests", len(votes))
}

func TestSilentStoreWakesItsFollowers(t *testing.T) {
	c, leader := idle(t, failover, 3)
	for range storeHeartbeatTicks { // until a heartbeat has just arrived
		if len(c.Sent) == 0 {
			c.Tick(1, leader)
		}
	}
	leader.Crash(storetest.LoseUnsynced)
	c.Tick(electionTicks)
	checkAwake(c.Store(2), 0, "store 1 has been silent for an election timeout, which tickRemotes notices")
	c.Tick(electionTicks)
	requests := len(c.SentBy(c.Store(2), raft.MsgPreVote)) + len(c.SentBy(c.Store(3), raft.MsgPreVote))
	c.Citing(clock).Check(requests > 0, "a campaign within two election timeouts of the crash, as without hibernation",
		"none")
	c.WaitForLeader().MustPut("k", "v")

	// Two stores, each leading a region, go silent in the same tick.
	c, leader = elected(t, failover, 2)
	other := c.Store(2)
	c.MustSucceed(leader.TransferLeader(other, 2))
	c.Tick(3 * hibernateTicks)
	c.Tick(storeHeartbeatTicks, leader, other) // both send a heartbeat while no time passes on store 3
	leader.Crash(storetest.LoseUnsynced)
	other.Crash(storetest.LoseUnsynced)
	c.Tick(electionTicks)
	checkAwake(c.Store(3), 0, "stores 1 and 2 have both been silent for an election timeout, which tickRemotes notices")
}

func TestRestartedStoreWakesItsFollowers(t *testing.T) {
	c, _ := idle(t, failover, 3)
	deliver(c, storeHeartbeat(1, 2, otherIncarnation))
	checkAwake(c.Store(2), 0, "store 1 has a different incarnation")
}

// Store 2 receives a last append for region 1 that carries a new incarnation of store 1. This is
// the first sign it sees of store 1's restart, so its other two peers must wake up.
func TestLastAppendRevealsRestart(t *testing.T) {
	c, _ := idle(t, failover, 3)
	deliver(c, lastAppend(c, otherIncarnation))
	c.Check(awake(c.Store(2)) >= 2, "regions 2 and 3 wake up: store 1 has a different incarnation",
		"%d peers are awake", awake(c.Store(2)))
}

func TestLeaseEndsDuringHibernation(t *testing.T) {
	c, old := idle(t, clock, 1)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 && (m.From.StoreID == old.ID || m.To.StoreID == old.ID) {
			return storetest.Drop
		}
		return storetest.Deliver // the stores still respond, so nothing wakes the leader
	}
	c.Store(2).Read("k") // wakes a follower, which then can't reach its leader
	c.Tick(6 * electionTicks)
	c.WaitForLeader().MustPut("k", "new")
	read := old.Read("k")
	c.Run()
	c.Check(!read.OK(), "the old leader doesn't serve reads", "%s", read)
}

func TestHibernationUnderFaults(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{Seeds: 6, Rules: map[string]string{"": safety.Headline()}, Options: sim.Options{
		Regions: 6, Clients: 1, Ticks: 200, Raft: raft.Config{ReadMode: raft.ReadLease}}})
}
