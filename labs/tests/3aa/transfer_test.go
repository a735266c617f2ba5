// The leader's side of a transfer.
//
// The election timeout is 10 ticks unless a test overrides it. Transfers use the same timeout.

package stage3aa_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
)

// transfer requests a transfer, which the node must accept.
func transfer(n *node, to uint64) {
	n.Cluster.T.Helper()
	n.Must(fmt.Sprintf("TransferLeader(%d)", to), n.TransferLeader(to))
}

// leads checks that a node is the leader of the given term.
func leads(c *cluster, id, term uint64) {
	c.T.Helper()
	n := c.Node(id)
	if c.Rule != electsTarget {
		c = c.Citing(explain.NoRule) // breaking any of several rules may end with the wrong leader
	}
	c.Check(n.Role() == raft.StateLeader && n.Term() == term, fmt.Sprintf("node %d is the leader of term %d", id, term),
		"node %d is a %v in term %d", id, n.Role(), n.Term())
}

// dropsProposals checks that the leader drops a proposal and leaves its log unchanged.
func dropsProposals(n *node) {
	n.Cluster.T.Helper()
	last := n.LastIndex()
	err := n.Propose([]byte("meanwhile"))
	n.Cluster.Logf("node %d: Propose(\"meanwhile\")", n.ID)
	rule := noProposals
	if n.Status().Transferee == raft.None {
		rule = explain.NoRule
	}
	n.Cluster.Citing(rule).Check(errors.Is(err, raft.ErrProposalDropped), "ErrProposalDropped", "%s",
		explain.Mismatch(err, raft.ErrProposalDropped))
	n.Cluster.Check(n.LastIndex() == last, "the log doesn't grow", "it grew from %d to %d", last, n.LastIndex())
}

// A target that has the leader's whole log wins the election before any time passes (dissertation
// §3.10).
func TestTransferElectsTarget(t *testing.T) {
	c := bootstrap(t, electsTarget, votersUpTo(3))
	leader := c.Elect(1)
	term := leader.Term()
	leader.MustPropose("x")
	c.Run()
	transfer(leader, 3)
	c.Run()
	leads(c, 3, term+1)
	c.Check(leader.Role() == raft.StateFollower && leader.Lead() == 3, "node 1 follows node 3",
		"it is a %v, and its leader is %d", leader.Role(), leader.Lead())
	c.Node(3).MustPropose("y")
	c.Tick(2)
	for _, n := range c.Nodes {
		c.Check(slices.Equal(n.Payloads(), []string{"x", "y"}), "every node applies x and y",
			"node %d applied %q", n.ID, n.Payloads())
	}
}

// The last append was lost. The leader resends it immediately, without waiting for a heartbeat.
func TestTransferResendsLostAppends(t *testing.T) {
	c := bootstrap(t, wholeLog, votersUpTo(3))
	leader := c.Elect(1)
	term := leader.Term()
	c.Isolate(3)
	leader.MustPropose("lost")
	c.Run()
	c.Heal()
	transfer(leader, 3)
	c.Run()
	leads(c, 3, term+1)
}

// A target that is missing entries can't win, so it receives them before TimeoutNow.
func TestLaggingTargetCatchesUpFirst(t *testing.T) {
	c := bootstrap(t, wholeLog, votersUpTo(3))
	leader := c.Elect(1)
	term := leader.Term()
	c.Isolate(3)
	for i := range 5 {
		leader.MustPropose(fmt.Sprint("entry ", i))
		c.Run()
	}
	transfer(leader, 3)
	c.Run()
	checkTimeoutNow(leader, c)
	c.Heal()
	c.Tick(3)
	leads(c, 3, term+1)
	got := c.Node(3).Payloads()
	c.Check(len(got) == 5, "the new leader has all five entries", "it applied %q", got)
}

// checkTimeoutNow starts watching the network. It fails the test if a TimeoutNow is sent to a node
// whose log is shorter than the leader's was at the time of the call.
func checkTimeoutNow(leader *node, c *cluster) {
	previousDrop := c.Drop
	last := leader.LastIndex()
	c.Drop = func(m raft.Message) bool {
		if m.Type == raft.MsgTimeoutNow && c.Node(m.To).LastIndex() < last {
			c.Broken(fmt.Sprintf("no TimeoutNow before node %d has the log up to %d", m.To, last),
				fmt.Sprintf("TimeoutNow to node %d, whose log ends at %d", m.To, c.Node(m.To).LastIndex()))
		}
		return previousDrop != nil && previousDrop(m)
	}
}

// Only the target's acknowledgement of the last entry triggers TimeoutNow.
func TestTimeoutNowWaitsForLastAck(t *testing.T) {
	c := bootstrap(t, wholeLog, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustPropose("a")
	leader.MustPropose("b")
	c.Logf("node 1 sends both entries; the responses are in flight")
	leader.Drain()
	last := leader.LastIndex()
	transfer(leader, 3)
	ms := leader.Drain()
	c.Check(len(find(ms, raft.MsgTimeoutNow)) == 0, "no TimeoutNow before node 3 has acknowledged the log",
		"%s", raftharness.FormatMessages(ms))

	for _, step := range []struct {
		from, index uint64 // the sender of an acknowledgement, and the index it acknowledges
		want        int    // how many TimeoutNow messages the leader then sends
	}{
		{from: 3, index: last - 1, want: 0},
		{from: 2, index: last, want: 0},
		{from: 3, index: last, want: 1},
	} {
		ms = leader.Receive(raft.Message{
			Type:  raft.MsgAppResp,
			From:  step.from,
			Term:  leader.Term(),
			Index: step.index,
		})
		got := find(ms, raft.MsgTimeoutNow)
		c.Check(len(got) == step.want,
			fmt.Sprintf("%d TimeoutNow after this response; the log ends at %d", step.want, last),
			"%d", len(got))
		if len(got) > 0 {
			c.Check(got[0].To == 3 && got[0].Term == leader.Term(), "TimeoutNow to node 3, in the leader's term",
				"to %d in term %d", got[0].To, got[0].Term)
		}
	}
}

// During a transfer, the leader drops commands, configuration changes and forwarded commands so
// that the target can catch up.
func TestNoProposalsDuringTransfer(t *testing.T) {
	c := bootstrap(t, noProposals, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustPropose("before")
	c.Run()
	c.Isolate(3)
	transfer(leader, 3)
	dropsProposals(leader)
	last := leader.LastIndex()
	err := leader.ProposeConfChange(change(add(4)))
	c.Logf("node 1: ProposeConfChange(add 4)")
	c.Check(errors.Is(err, raft.ErrProposalDropped), "ErrProposalDropped", "%s",
		explain.Mismatch(err, raft.ErrProposalDropped))
	c.Node(2).MustPropose("forwarded")
	c.Run()
	c.Check(leader.LastIndex() == last, fmt.Sprintf("the leader's log ends at %d", last),
		"it ends at %d", leader.LastIndex())
}

// When no transfer is in progress, the leader accepts proposals.
func TestProposalsWithoutTransfer(t *testing.T) {
	c := bootstrap(t, noProposals, votersUpTo(3))
	leader := c.Elect(1)
	leader.MustPropose("a")
	c.Run()
	c.Node(2).MustPropose("b")
	c.Tick(2)
	c.Check(slices.Equal(leader.Payloads(), []string{"a", "b"}), "the leader accepts proposals",
		"applied %q", leader.Payloads())
	transfer(leader, 3)
	dropsProposals(leader)
}

// An unreachable target blocks proposals for at most one election timeout.
func TestTransferTimesOut(t *testing.T) {
	for _, ticks := range []int{10, 16} {
		c := bootstrap(t, timesOut, votersUpTo(3), with(raft.Config{ElectionTicks: ticks}))
		leader := c.Elect(1)
		c.Isolate(3)
		transfer(leader, 3)
		c.Tick(ticks - 1)
		dropsProposals(leader)
		c.Tick(1)
		c.Check(leader.Role() == raft.StateLeader, "node 1 is still the leader", "it is a %v", leader.Role())
		leader.MustPropose("after")
		c.Tick(1)
		c.Check(slices.Contains(leader.Payloads(), "after"), "proposals are committed again",
			"applied %q", leader.Payloads())
		c.Heal()
		c.Tick(3)
		c.Check(leader.Role() == raft.StateLeader && leader.Status().Transferee == raft.None,
			"no leadership change after the transfer was aborted",
			"node 1 is a %v", leader.Role())
	}
}

// The first transfer times out. The second one then gets a full election timeout of its own.
func TestEachTransferHasItsOwnTimeout(t *testing.T) {
	c := bootstrap(t, timesOut, votersUpTo(5))
	leader := c.Elect(1)
	c.Isolate(4, 5)
	transfer(leader, 4)
	c.Tick(10)
	leader.MustPropose("between")
	c.Run()
	transfer(leader, 5)
	c.Tick(9)
	dropsProposals(leader)
	c.Tick(1)
	leader.MustPropose("after")
}

// A repeated request doesn't extend the timeout. Otherwise, a retrying client could block the
// cluster.
func TestRepeatedTransferKeepsTimeout(t *testing.T) {
	c := bootstrap(t, latestRequest, votersUpTo(3))
	leader := c.Elect(1)
	c.Isolate(3)
	transfer(leader, 3)
	for range 9 {
		c.Tick(1)
		transfer(leader, 3)
	}
	dropsProposals(leader)
	c.Tick(1)
	leader.MustPropose("after")
}

// A request for a different target replaces the transfer and restarts the timeout.
func TestNewTargetReplacesTransfer(t *testing.T) {
	c := bootstrap(t, latestRequest, votersUpTo(5))
	leader := c.Elect(1)
	term := leader.Term()
	c.Isolate(4, 5)
	transfer(leader, 4)
	c.Tick(5)
	transfer(leader, 5)
	c.Tick(9)
	c.Check(leader.Status().Transferee == 5, "the second transfer is still in progress",
		"the target is %d", leader.Status().Transferee)
	transfer(leader, 2)
	c.Run()
	leads(c, 2, term+1)
	c.Heal()
	c.Tick(3)
	leads(c, 2, term+1)
}

// A request that targets the leader itself cancels the transfer.
func TestTransferToLeaderCancelsTransfer(t *testing.T) {
	c := bootstrap(t, latestRequest, votersUpTo(3))
	leader := c.Elect(1)
	term := leader.Term()
	transfer(leader, 1) // nothing to cancel; proposals are still accepted
	leader.MustPropose("a")
	c.Run()

	// The transfer to node 3 can't complete, and the next request cancels it.
	c.Isolate(3)
	leader.MustPropose("makes node 3 lag")
	c.Run()
	transfer(leader, 3)
	c.Check(leader.Status().Transferee == 3, "a transfer to node 3",
		"its target is %d (0 means none)", leader.Status().Transferee)
	transfer(leader, 1)
	leader.MustPropose("b")
	c.Heal()
	c.Tick(3)
	leads(c, 1, term)
	c.Check(slices.Contains(leader.Payloads(), "b"), "node 1 accepts proposals", "applied %q", leader.Payloads())
}

// Learners and unknown nodes can't be targets. Such a request doesn't affect a transfer in
// progress.
func TestTransferTargetMustBeVoter(t *testing.T) {
	c := bootstrap(t, targets, raft.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}})
	leader := c.Elect(1)
	for _, id := range []uint64{4, 9, raft.None} {
		err := leader.TransferLeader(id)
		c.Logf("node 1: TransferLeader(%d)", id)
		c.Check(errors.Is(err, raft.ErrBadTransfer), "ErrBadTransfer: the target has no vote", "%s",
			explain.Mismatch(err, raft.ErrBadTransfer))
		leader.MustPropose("goes on")
	}
	c.Run()

	c.Isolate(3)
	transfer(leader, 3)
	err := leader.TransferLeader(4)
	c.Logf("node 1: TransferLeader(4) -> %s", explain.Error(err))
	c.Citing(explain.NoRule).Check(leader.Status().Transferee == 3, "the transfer to node 3 continues",
		"the target is %d", leader.Status().Transferee)
}

// A follower with no known leader can't forward the request, so it returns ErrNoLeader.
func TestTransferNeedsLeader(t *testing.T) {
	c := bootstrap(t, targets, votersUpTo(3))
	err := c.Node(2).TransferLeader(3)
	c.Logf("node 2, with no known leader: TransferLeader(3)")
	c.Check(errors.Is(err, raft.ErrNoLeader), "ErrNoLeader", "%s", explain.Mismatch(err, raft.ErrNoLeader))
}

// Any node that knows the leader forwards the request.
func TestFollowerForwardsTransfer(t *testing.T) {
	for _, to := range []uint64{2, 3} {
		c := bootstrap(t, forwards, votersUpTo(3))
		term := c.Elect(1).Term()
		transfer(c.Node(2), to)
		c.Check(c.Node(2).Role() == raft.StateFollower, "node 2 is still a follower", "it is a %v", c.Node(2).Role())
		c.Run()
		asked := c.SentOf(raft.MsgTransferLeader)
		c.Check(len(asked) == 1 && asked[0].To == 1 && asked[0].Context == to,
			fmt.Sprintf("one TransferLeader to node 1, for node %d", to),
			"%d of them: %+v", len(asked), asked)
		leads(c, to, term+1)
	}

	// Only the leader can validate the target, because a follower's configuration may be out of
	// date.
	c := raftharness.New(t, forwards)
	c.StartOutdated()
	n := follower(c, 1, 5)
	transfer(n, 5)
	asked := find(n.Drain(), raft.MsgTransferLeader, 2)
	c.Check(len(asked) == 1, "one TransferLeader to node 2, for node 5", "%d of them", len(asked))
}
