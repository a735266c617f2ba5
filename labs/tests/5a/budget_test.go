// Budgets for batching and pipelining. Each test measures one cost and fails if it exceeds Max.
// Reference is the cost of the reference solution, and no solution can get below Limit. The helpers
// are in batch_test.go and window_test.go.

package stage5a_test

import (
	"testing"
	"time"

	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/sim"
	"tinykv/labs/tests/budget"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
)

// One proposal needs an append and an acknowledgement for each of the two followers, but no extra
// message to carry the commit index. Only a committed configuration change justifies such a
// message. The test commits one first, to check that the leader stops sending these messages
// afterwards.
func TestBudgetOfOneProposal(t *testing.T) {
	c, leader := elected(t, noDelay, raft.Config{})
	leader.MustChange(raftharness.AddLearner(4))
	c.Run()
	c.Sent = nil
	leader.MustPropose("a")
	c.Run()
	c.Check(len(leader.Payloads()) == 1, "the leader applies \"a\"", "%q", leader.Payloads())
	budget.Budget{
		What:      "messages for one proposal",
		Max:       4,
		Reference: 4,
		Limit:     2,
		Advice:    "The next append or heartbeat can carry the commit index: see maybeBroadcastCommit.",
	}.Count(t, len(c.Sent))

	// Node 2 acknowledges command "b" but not the configuration change after it, so only "b" is
	// committed, and the leader must not broadcast its commit index.
	c.Rule = commits
	leader.MustPropose("b")
	leader.MustChange(raftharness.AddLearner(5))
	leader.Drain()
	ackOfB := ack(2, leader.Term(), leader.LastIndex()-1)
	ms := find(leader.Receive(ackOfB), raft.MsgApp, 3)
	c.Check(len(ms) == 0, "no append for node 3: the change isn't committed yet", "%s", format(ms))
}

func TestBudgetOfForwardedProposals(t *testing.T) {
	c, leader := elected(t, noDelay, raft.Config{})
	for range 64 {
		c.Node(2).MustPropose("a")
	}
	c.Run()
	c.Check(len(leader.Payloads()) == 64, "the leader applies 64 commands", "%d", len(leader.Payloads()))
	budget.Budget{
		What:      "messages for 64 forwarded proposals",
		Max:       5,
		Reference: 5,
		Limit:     3,
		Advice:    "They can share one MsgProp and one append per follower: see forwardProposal and maybeSendProposal.",
	}.Count(t, len(c.Sent))
}

// A follower receives 16 single-entry appends before its next Ready.
func TestBudgetOfAcks(t *testing.T) {
	c, n := follower(t, acks)
	const leaderID, term, commit = 1, 1, 0
	n.MustStep(heartbeat(leaderID, term, commit))
	for i := range uint64(16) {
		previousTerm := min(i, 1) // 0 while the log is empty
		n.MustStep(app(leaderID, term, i, previousTerm, commit, entries(i, term)...))
	}
	ms := find(n.Drain(), raft.MsgAppResp)
	const lastIndex, round = 16, 0
	checkAcked(c, ms, term, lastIndex, round)
	budget.Budget{
		What:      "responses to 16 concurrent appends",
		Max:       1,
		Reference: 1,
		Limit:     1,
		Advice:    "One acknowledgement covers all earlier entries: see ackAppend.",
	}.Count(t, len(ms))
}

func TestBudgetOfSyncs(t *testing.T) {
	c := storetest.New(t, storetest.Options{Rule: noDelay})
	leader := c.Elect(1)
	syncs := func() int { return leader.LogSyncs() + c.Store(2).LogSyncs() + c.Store(3).LogSyncs() }
	before := syncs()
	var puts []*storetest.Request
	for range 64 {
		puts = append(puts, leader.Put("k", "v"))
	}
	c.MustSucceed(puts...)
	budget.Budget{
		What:      "syncs for 64 concurrent puts",
		Max:       3,
		Reference: 3,
		Limit:     2,
		Advice:    "A follower syncs once for all entries that arrive together: see maybeSendProposal.",
	}.Count(t, syncs()-before)
}

// The window limits the unacknowledged appends to a follower, both by count and by bytes. The
// leader must fill the window, whichever limit it reaches first.
func TestBudgetOfWindow(t *testing.T) {
	budget.Budget{
		What:      "steps with room and unsent entries",
		Max:       0,
		Reference: 0,
		Limit:     0,
		Advice: "Only maxCount and maxBytes may block an append, and acknowledged appends no longer count: see " +
			"inflights.",
	}.Count(t, driveWindow(t, 11, manyBytes)+driveWindow(t, manyAppends, 1500))
}

func TestBudgetOfLatency(t *testing.T) {
	m := budget.Measure(t, budget.Workload(sim.OpPut, 32, 10*time.Millisecond))
	budget.Budget{
		What:      "ms per put, 32 clients, p99",
		Max:       26,
		Reference: 23.62,
		Limit:     21,
		Advice:    "A new entry doesn't need to wait for an earlier one's round trip: see inflights.",
	}.Check(t, m.Millis(99))
}
