// The hibernation budgets. Each test measures one cost and fails if it exceeds Max. Reference is
// the cost of the reference solution, and no solution can get below Limit. The helpers are in
// hibernate_test.go; the number passed to elected and idle is the number of regions.

package stage5e_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/labs/tests/budget"
	"tinykv/raft"
)

// The test counts the ticks that the leader receives between its last request and hibernation.
func TestBudgetOfIdleLeader(t *testing.T) {
	c, leader := elected(t, onlyIdle, 1)
	c.Tick(heartbeatTicks)
	c.MustSucceed(leader.Read("k"))
	before := leader.Core.Stats().PeerTicks
	const watchedTicks = hibernateTicks + 5
	c.Tick(watchedTicks)
	ticks := int(leader.Core.Stats().PeerTicks - before)
	if ticks >= watchedTicks && awake(leader) > 0 {
		t.Errorf("The leader never hibernates: CanHibernate stays false, or IsWokenBy wakes the leader again. The "+
			"test stopped counting after %d ticks, so that figure is only a lower bound.", ticks)
	}
	budget.Budget{
		What:      "leader ticks after a request",
		Max:       hibernateTicks,
		Reference: 15,
		Limit:     hibernateTicks,
		Advice: "It can hibernate after HibernateTicks, and responses don't need to wake it: see CanHibernate, " +
			"hibernateLeader and IsWokenBy.",
	}.Count(t, ticks)
}

// heartbeatsOf counts the heartbeats that a store has sent to other stores.
func heartbeatsOf(s *storetest.Store) (n int) {
	for _, m := range s.Cluster.SentBy(s) {
		if m.Kind == replica.KindStoreHeartbeat {
			n++
		}
	}
	return n
}

// Each store heartbeat counts as two messages because the provided code responds to it.
func TestBudgetOfIdleMessages(t *testing.T) {
	c, leader := idle(t, failover, 20)
	c.Tick(40)
	budget.Budget{
		What:      "messages, 20 idle regions, 40 ticks",
		Max:       40,
		Reference: 40,
		Limit:     16,
		Advice:    "One heartbeat per store can replace all the per-region heartbeats: see tickRemotes and heardFrom.",
	}.Count(t, len(c.Sent))
	sent := heartbeatsOf(leader)
	c.Check(sent == 20, "20 heartbeats: one to each of two stores, every fourth tick", "%d", sent)
}

// One of 20 regions is written to continuously. Only its three peers may be awake.
func TestBudgetOfOneBusyRegion(t *testing.T) {
	c, leader := idle(t, wakes, 20)
	for range 4 * electionTicks {
		leader.MustPut("k", "v")
		c.Tick(1)
	}
	budget.Budget{
		What:      "awake peers, 1 of 20 regions in use",
		Max:       3,
		Reference: 3,
		Limit:     3,
		Advice:    "The other regions can keep hibernating, and still need their store's heartbeats: see wake.",
	}.Count(t, awake(c.Stores...))
	c.Rule = failover
	c.Citing(explain.NoRule).Check(heartbeatsOf(leader) == 20,
		"20 heartbeats from store 1 in 40 ticks, however many turns it runs",
		"%d", heartbeatsOf(leader))
}

// Store 1 is isolated, so the three regions wake up and elect new leaders. They must then hibernate
// again.
func TestBudgetOfSecondHibernation(t *testing.T) {
	c, leader := idle(t, wakes, 3)
	c.Isolate(leader)
	c.Tick(3 * electionTicks)
	c.Heal()
	c.Tick(4 * hibernateTicks)
	c.Sent = nil
	c.Tick(40)
	budget.Budget{
		What:      "messages, 40 ticks, after a failover",
		Max:       80,
		Reference: 40,
		Limit:     16,
		Advice:    "Regions can hibernate again with their new leaders: see wake and Wake.",
	}.Count(t, len(c.Sent))
	c.Check(heartbeatsOf(leader) == 0, "no heartbeats from store 1: it leads no regions", "%d", heartbeatsOf(leader))
}

func TestBudgetOfHarmlessMessages(t *testing.T) {
	c, leader := idle(t, wakes, 1)
	deliver(c, storetest.Message(2, 1, raft.Message{Type: raft.MsgHeartbeatResp, Term: leader.View().Term}))
	deliver(c, storetest.Message(2, 3, raft.Message{Type: raft.MsgProp}))
	budget.Budget{
		What:      "awake peers after stray messages",
		Max:       0,
		Reference: 0,
		Limit:     0,
		Advice:    "A late response or a refused message doesn't need to wake a peer: see IsWokenBy.",
	}.Count(t, awake(c.Stores...))
}

// Store 3 leads region 4, and store 1 leads the other regions. When store 2 learns that store 3 has
// restarted, store 2 must wake only its peer in region 4.
func TestBudgetOfOneRestart(t *testing.T) {
	c, leader := elected(t, failover, 4)
	c.MustSucceed(leader.TransferLeader(c.Store(3), 4))
	c.Tick(2 * hibernateTicks)
	deliver(c, storeHeartbeat(3, 2, otherIncarnation))
	budget.Budget{
		What:      "awake peers, 1 of 4 leaders lost",
		Max:       1,
		Reference: 1,
		Limit:     1,
		Advice:    "Only followers whose leader is on the restarted store need to wake up: see heardFrom.",
	}.Count(t, awake(c.Store(2)))
}

// Store 2's loop stalls for three election timeouts, and store 3 hears nothing for just under one
// election timeout. Neither store may conclude that store 1 has failed.
func TestBudgetOfShortSilence(t *testing.T) {
	c, leader := idle(t, failover, 3)
	c.Tick(storeHeartbeatTicks, leader)
	paused := c.Store(2)
	paused.Pause(3 * electionTicks * storetest.TickInterval)
	c.Run()
	c.Tick(electionTicks-1, c.Store(3))
	budget.Budget{
		What:      "awake peers after a pause",
		Max:       0,
		Reference: 0,
		Limit:     0,
		Advice:    "Late ticks count as one, and a store may be silent for less than ElectionTicks: see tickRemotes.",
	}.Count(t, awake(c.Stores...))
}
