// Read indexes in package raft. A node that confirms each read separately passes these tests too.
//
// A round is the heartbeat exchange a leader uses to confirm that it is still the leader. A batch
// is the set of reads a follower forwards in one MsgReadIndex. ask(n, 1, 3) requests reads 1 to 3
// on a node, and checkAnswered(n, 3) checks that exactly those reads have been answered.

package stage5c_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
)

// elected returns three idle nodes and their leader, node 1.
func elected(t *testing.T, rule explain.Rule, options ...raftharness.Option) (*raftharness.Cluster, *raftharness.Node) {
	t.Helper()
	c := raftharness.Bootstrap(t, rule, raftharness.VotersUpTo(3), options...)
	leader := c.Elect(1)
	c.Tick(1)
	c.Sent = nil
	return c, leader
}

// ask requests a read index for each id in the range [first, last].
func ask(n *raftharness.Node, first, last uint64) {
	n.Cluster.T.Helper()
	for id := first; id <= last; id++ {
		n.Must(fmt.Sprintf("ReadIndex(%d)", id), n.ReadIndex(id))
	}
}

// checkAnswered checks that a node has returned one ReadState for each id in the range [1, last],
// and no others.
func checkAnswered(n *raftharness.Node, last uint64) {
	n.Cluster.T.Helper()
	var want, got []uint64
	for id := range last {
		want = append(want, id+1)
	}
	for _, r := range n.Reads {
		got = append(got, r.RequestID)
	}
	slices.Sort(got)
	n.Cluster.Check(slices.Equal(got, want), fmt.Sprintf("node %d has answered reads %v", n.ID, want), "%v", got)
}

// checkIndex checks the index in all of a node's ReadStates.
func checkIndex(n *raftharness.Node, index uint64) {
	n.Cluster.T.Helper()
	for _, r := range n.Reads {
		n.Cluster.Check(r.Index == index, fmt.Sprintf("read index %d, the leader's commit index", index), "%+v", r)
	}
}

func TestEachReadGetsOneAnswer(t *testing.T) {
	c, _ := elected(t, oneAnswer)
	for _, n := range c.Nodes {
		ask(n, 1, 3)
		c.Run()
		ask(n, 4, 5)
		c.Run()
		checkAnswered(n, 5)
	}
}

// The test makes the leader's applied index, commit index and last index all differ. Every node
// must get the commit index as its read index.
func TestReadIndexIsLeadersCommitIndex(t *testing.T) {
	c, leader := elected(t, index)
	leader.PauseApply(true)
	leader.MustPropose("committed")
	c.Run()
	c.Drop = func(m raft.Message) bool {
		isHeartbeatToNode2 := m.Type == raft.MsgHeartbeat && m.To == 2
		return m.Type == raft.MsgApp || isHeartbeatToNode2
	}
	leader.MustPropose("not committed")
	for _, n := range c.Nodes {
		ask(n, 1, 1)
		c.Run()
		checkAnswered(n, 1)
		checkIndex(n, leader.Commit())
	}
}

func TestReadsWaitForEntryOfOwnTerm(t *testing.T) {
	c := raftharness.Bootstrap(t, index, raftharness.VotersUpTo(3))
	c.Drop = func(m raft.Message) bool { return m.Type == raft.MsgApp }
	leader := c.Elect(1)
	ask(leader, 1, 2)
	c.Tick(2)
	checkAnswered(leader, 0)
	c.Heal()
	c.Tick(2)
	checkAnswered(leader, 2)
}

// Read 2 arrives after the heartbeats for read 1 were sent. Their responses don't prove that the
// node was still the leader when read 2 arrived, so they answer only read 1.
func TestReadJoinsNoRoundInFlight(t *testing.T) {
	c, leader := elected(t, later)
	ask(leader, 1, 1)
	round := leader.Drain()
	ask(leader, 2, 2)
	leader.Drain()
	c.Logf("only the heartbeats from before read 2 arrive")
	heartbeats := raftharness.Find(round, raft.MsgHeartbeat, 2)
	responses := c.Node(2).Receive(heartbeats...)
	leader.Receive(responses...)
	checkAnswered(leader, 1)
}

func TestExpiredLeaseNeedsRound(t *testing.T) {
	c, leader := elected(t, later, raftharness.With(raft.Config{ReadMode: raft.ReadLease, LeaseTicks: 3}))
	c.Isolate(1)
	c.Tick(3)
	ask(leader, 1, 1)
	c.Run()
	checkAnswered(leader, 0)
}

func TestSingleVoterNeedsNoRound(t *testing.T) {
	c := raftharness.Bootstrap(t, oneAnswer, raftharness.VotersUpTo(1))
	leader := c.Elect(1)
	ask(leader, 1, 2)
	c.Run()
	checkAnswered(leader, 2)
	checkIndex(leader, leader.Commit())
}

// A follower receives read 2 after forwarding read 1. The leader's response to that first batch
// answers only read 1, no matter how many times it arrives.
func TestReadJoinsNoBatchInFlight(t *testing.T) {
	c, _ := elected(t, later)
	n := c.Node(2)
	c.Drop = func(m raft.Message) bool { return m.Type == raft.MsgReadIndexResp }
	ask(n, 1, 1)
	c.Run()
	requests := c.SentOf(raft.MsgReadIndex)
	c.Check(len(requests) == 1, "one MsgReadIndex", "%s", raftharness.FormatMessages(requests))

	ask(n, 2, 2)
	n.Receive(raftharness.Heartbeat(1, n.Term(), 0))
	late := raft.Message{
		Type:    raft.MsgReadIndexResp,
		From:    1,
		Term:    n.Term(),
		Index:   n.Commit(),
		Context: requests[0].Context,
	}
	n.Receive(late, late)
	n.Receive(late)
	checkAnswered(n, 1)

	// Read 2 is answered once the network recovers.
	c.Rule = oneAnswer
	c.Heal()
	c.Tick(4)
	checkAnswered(n, 2)
}

// Node 3 is removed while the leader is confirming a read that node 3 forwarded. The leader must
// still answer a read of its own.
func TestFollowerLeavesBeforeItsAnswer(t *testing.T) {
	c, leader := elected(t, oneAnswer)
	ask(c.Node(3), 1, 1)
	round := leader.Receive(c.Node(3).Drain()...)
	_, err := leader.ApplyConfChange(raftharness.Change(raftharness.Remove(3)))
	leader.Must("applies the removal of node 3", err)
	ask(leader, 1, 1)
	c.Run(round...)
	checkAnswered(leader, 1)
}
