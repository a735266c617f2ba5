// What a node must preserve when it batches, that is, combines several messages into one. A node
// that doesn't batch passes these tests too.
//
// The tests build messages with these functions from package raftharness:
//
//	app(from, term, prevIndex, prevTerm, commit, entries...)
//	ack(from, term, index)
//	heartbeat(from, term, commit)
//	entries(after, terms...)    one entry per term, starting at index after+1
//
// A round is the number in Message.Context. The leader sets it in an append, and the follower
// returns it in the acknowledgement.

package stage5a_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
)

var (
	app, ack, heartbeat = raftharness.App, raftharness.Ack, raftharness.Heartbeat
	entries, find       = raftharness.Entries, raftharness.Find
	format              = raftharness.FormatMessages
)

// elected returns three idle nodes and their leader, node 1.
func elected(t *testing.T, rule explain.Rule, cfg raft.Config) (*raftharness.Cluster, *raftharness.Node) {
	t.Helper()
	c := raftharness.Bootstrap(t, rule, raftharness.VotersUpTo(3), raftharness.With(cfg))
	leader := c.Elect(1)
	c.Sent = nil
	return c, leader
}

// follower returns node 2 with an empty log. It follows node 1 in term 1.
func follower(t *testing.T, rule explain.Rule) (*raftharness.Cluster, *raftharness.Node) {
	t.Helper()
	c := raftharness.New(t, rule)
	n := c.StartEmpty(2, raftharness.VotersUpTo(3))
	n.Receive(heartbeat(1, 1, 0))
	return c, n
}

// appendFromStart returns an append from node 1, as leader of the given term, with entries starting
// at index 1. It commits nothing.
func appendFromStart(term uint64, list ...raft.Entry) raft.Message {
	const from, prevIndex, prevTerm, commit = 1, 0, 0, 0
	return app(from, term, prevIndex, prevTerm, commit, list...)
}

// checkForwarded checks the commands that the messages forward to a node.
func checkForwarded(c *raftharness.Cluster, ms []raft.Message, to uint64, want ...string) {
	c.T.Helper()
	var got []string
	for _, m := range find(ms, raft.MsgProp, to) {
		for _, e := range m.Entries {
			got = append(got, string(e.Data))
		}
	}
	c.Check(slices.Equal(got, want), fmt.Sprintf("the proposals %q go to node %d", want, to), "%s", format(ms))
}

// checkAcked checks the highest index and round that the messages acknowledge in a term.
func checkAcked(c *raftharness.Cluster, ms []raft.Message, term, index, round uint64) {
	c.T.Helper()
	var gotIndex, gotRound uint64
	for _, m := range find(ms, raft.MsgAppResp, 1) {
		if !m.Reject && m.Term == term {
			gotIndex = max(gotIndex, m.Index)
			gotRound = max(gotRound, m.Context)
		}
	}
	c.Check(gotIndex == index && gotRound == round,
		fmt.Sprintf("in term %d, the highest Index is %d and the highest round (Context) %d", term, index, round),
		"Index %d and round %d in\n%s", gotIndex, gotRound, format(ms))
}

func TestSingleProposalDoesNotWait(t *testing.T) {
	c, leader := elected(t, noDelay, raft.Config{})
	c.Node(2).MustPropose("a")
	c.Run()
	c.Check(len(leader.Payloads()) == 1, "the leader applies \"a\" without a tick", "it applied %q", leader.Payloads())
}

func TestEagerAppendSendsFirstProposalAlone(t *testing.T) {
	c, leader := elected(t, switches, raft.Config{EagerAppend: true})
	leader.MustPropose("a")
	leader.MustPropose("b")
	ms := find(leader.Drain(), raft.MsgApp, 2)
	c.Check(len(ms) > 0 && len(ms[0].Entries) == 1, "the first append contains only \"a\"", "%s", format(ms))
}

func TestForwardedProposalsKeepTheirOrder(t *testing.T) {
	c, n := follower(t, forwards)
	n.MustPropose("a")
	n.MustPropose("b")
	n.Must("TransferLeader(3)", n.TransferLeader(3))
	n.MustPropose("c")
	checkForwarded(c, n.Drain(), 1, "a", "b", "c")
}

func TestForwardedProposalsKeepTheirType(t *testing.T) {
	c, leader := elected(t, forwards, raft.Config{})
	c.Node(2).MustPropose("a")
	c.Node(2).MustChange(raftharness.AddLearner(4))
	c.Run()
	c.Check(leader.ProgressOf(4).IsLearner, "node 4 is a learner", "it isn't")
}

// The leader changes between two proposals in the same Ready. Only the second one goes to the new
// leader, node 3.
func TestProposalGoesToCurrentLeader(t *testing.T) {
	c, n := follower(t, forwards)
	n.MustPropose("a")
	n.MustStep(heartbeat(3, 2, 0))
	n.MustPropose("b")
	checkForwarded(c, n.Drain(), 3, "b")
}

// Node 3 has no known leader.
func TestProposalThatCannotBeForwardedIsDropped(t *testing.T) {
	c := raftharness.New(t, forwards)
	n := c.StartEmpty(3, raftharness.VotersUpTo(3))
	c.Logf("node 3: Propose(\"a\")")
	err := n.Propose([]byte("a"))
	c.Check(errors.Is(err, raft.ErrProposalDropped), "ErrProposalDropped", "%s",
		explain.Mismatch(err, raft.ErrProposalDropped))
	ms := n.Drain()
	c.Check(len(ms) == 0, "no message", "%s", format(ms))
}

// A follower receives several appends, in any order, before its next Ready. It must acknowledge the
// highest index, 3, and the highest round, 30.
func TestAckHasHighestIndexAndRound(t *testing.T) {
	const term, highestIndex, highestRound = 1, 3, 30

	// Each number is the last index of one append, and the round is ten times that number.
	for _, order := range [][]uint64{{3}, {1, 3}, {3, 1}, {1, 3, 2}} {
		c, n := follower(t, acks)
		for _, last := range order {
			m := appendFromStart(1, entries(0, 1, 1, 1)[:last]...)
			m.Context = 10 * last
			n.MustStep(m)
		}
		checkAcked(c, n.Drain(), term, highestIndex, highestRound)
	}

	// The highest index and the highest round come from different appends.
	c, n := follower(t, acks)
	for _, tt := range []struct{ last, round uint64 }{{3, 10}, {1, 30}, {2, 20}} {
		m := appendFromStart(1, entries(0, 1, 1, 1)[:tt.last]...)
		m.Context = tt.round
		n.MustStep(m)
	}
	checkAcked(c, n.Drain(), term, highestIndex, highestRound)
}

func TestAckWaitsForTheWrite(t *testing.T) {
	c, n := follower(t, acks)
	n.MustStep(appendFromStart(1, entries(0, 1)...))
	rd := n.TakeReady()
	c.Check(len(rd.Immediate()) == 0, "no immediate messages", "%s", format(rd.Immediate()))
}

// An acknowledgement must not replace a heartbeat response or an append rejection. The append after
// index 7 is rejected because the follower's log is empty.
func TestAckReplacesNoOtherResponse(t *testing.T) {
	for _, first := range []raft.Message{heartbeat(1, 1, 0), app(1, 1, 7, 1, 0)} {
		c, n := follower(t, acks)
		ms := n.Receive(first, appendFromStart(1, entries(0, 1)...))
		c.Check(len(ms) == 2, "two responses", "%s", format(ms))
		const term, index, round = 1, 1, 0
		checkAcked(c, ms, term, index, round)
	}
}

// Node 1 sends two entries in term 1. It is then re-elected in term 3 with a different, one-entry
// log. The acknowledgement for term 3 must not inherit index 2 from term 1.
func TestAcksOfTwoTermsStayApart(t *testing.T) {
	c, n := follower(t, acks)
	inTerm1 := appendFromStart(1, entries(0, 1, 1)...)
	inTerm3 := appendFromStart(3, entries(0, 3)...)
	responses := n.Receive(inTerm1, inTerm3)
	const term, index, round = 3, 1, 0
	checkAcked(c, responses, term, index, round)
}

// Followers learn immediately that a configuration change is committed, even if a command is
// committed along with it.
func TestCommittedConfChangeIsBroadcast(t *testing.T) {
	for commandsAfter := range 2 {
		c, leader := elected(t, commits, raft.Config{})
		leader.MustChange(raftharness.AddLearner(4))
		changeIndex := leader.LastIndex()
		for range commandsAfter {
			leader.MustPropose("a")
		}
		c.AtApply = nil // a leader that applies the change sends messages of its own
		c.Run()
		c.Check(c.Node(3).Commit() >= changeIndex,
			"node 3 learns without a tick that the change is committed", "it doesn't")
	}
}

func TestEagerCommitIsBroadcastOnce(t *testing.T) {
	c, leader := elected(t, switches, raft.Config{EagerCommit: true})
	c.Isolate(3)
	leader.MustPropose("a")
	c.Run()
	c.Check(c.Node(2).Commit() == leader.LastIndex(), "node 2 learns without a tick that \"a\" is committed",
		"it doesn't")
	c.Rule = commits
	lateAck := ack(3, leader.Term(), leader.LastIndex())
	ms := find(leader.Receive(lateAck), raft.MsgApp, 2)
	c.Check(len(ms) == 0, "no append for node 2: the commit index hasn't advanced", "%s", format(ms))
}
