// Which messages may be sent before a Ready's disk write completes, and what counts as durable. A
// node that sends nothing until the write has completed passes these tests too.
//
// The tests build messages with these functions from package raftharness:
//
//	app(from, term, prevIndex, prevTerm, commit, entries...)
//	ack(from, term, index)
//	Heartbeat(from, term, commit)
//	entries(after, terms...)    one entry per term, starting at index after+1

package stage5b_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

var (
	app, ack, entries = raftharness.App, raftharness.Ack, raftharness.Entries
	find, format      = raftharness.Find, raftharness.FormatMessages
)

// start returns node 1 with an empty log. The test decides when its writes complete.
func start(t *testing.T, rule explain.Rule, conf raft.ConfState) (*raftharness.Cluster, *raftharness.Node) {
	t.Helper()
	c := raftharness.New(t, rule, raftharness.With(raft.Config{AsyncStorage: true}))
	return c, c.StartEmpty(1, conf)
}

// beginWrite takes a Ready and leaves its write pending.
func beginWrite(n *raftharness.Node) raft.Ready {
	n.Cluster.T.Helper()
	rd := n.TakeReady()
	n.Advance()
	return rd
}

// endWrite makes a Ready's write durable.
func endWrite(n *raftharness.Node, rd raft.Ready) {
	n.Cluster.T.Helper()
	n.WriteReady(rd)
	n.Cluster.Logf("node %d: Persisted(%d)", n.ID, rd.Number)
	n.Persisted(rd.Number)
}

// leader returns the leader of three voters in term 1. Entry 1 is durable on all of them.
func leader(t *testing.T, rule explain.Rule) (*raftharness.Cluster, *raftharness.Node) {
	t.Helper()
	c, n := start(t, rule, raftharness.VotersUpTo(3))
	n.WinElection(2).AckAll(2, 3)
	endWrite(n, beginWrite(n))
	n.HandleReadies()
	c.Steps = []string{"node 1 leads voters 1, 2 and 3 in term 1; entry 1 is committed"}
	return c, n
}

// propose makes the leader append count entries and begins writing them.
func propose(leader *raftharness.Node, count int) raft.Ready {
	leader.Cluster.T.Helper()
	for range count {
		leader.MustPropose("a")
	}
	return beginWrite(leader)
}

// mixedReady returns a Ready from leader n with both kinds of messages: two appends, which may be
// sent immediately, and a vote response, which must wait for the write.
func mixedReady(n *raftharness.Node) raft.Ready {
	n.Cluster.T.Helper()
	n.MustStep(raft.Message{Type: raft.MsgVote, From: 3, Term: 1, Force: true})
	return propose(n, 1)
}

func TestEachMessageIsImmediateOrDeferred(t *testing.T) {
	c, n := leader(t, once)
	rd := mixedReady(n)
	both := slices.Concat(rd.Immediate(), rd.Deferred())
	c.Check(len(find(both, raft.MsgApp)) == 2 && len(both) == 3, "two appends and one response", "%s", format(both))
}

// Appending to the result of Immediate must not overwrite the Ready's other messages.
func TestCallerMayAppendToImmediate(t *testing.T) {
	c, n := leader(t, once)
	rd := mixedReady(n)
	before := format(rd.Messages)
	c.Logf("the caller appends a message to Immediate()")
	_ = append(rd.Immediate(), raftharness.Heartbeat(9, 9, 0))
	c.Check(format(rd.Messages) == before, before, "%s", format(rd.Messages))
}

func TestMessagesHaveSenderAndTerm(t *testing.T) {
	c, n := leader(t, once)
	ms := propose(n, 1).Messages
	c.Check(len(ms) > 0 && ms[0].From == 1 && ms[0].Term == 1, "an append from node 1 in term 1", "%s", format(ms))

	// Node 2 is the leader in term 2, so node 1 forwards the next proposal.
	n.MustStep(raftharness.Heartbeat(2, 2, 0))
	ms = find(propose(n, 1).Messages, raft.MsgProp)
	c.Check(len(ms) == 1 && ms[0].From == 1 && ms[0].Term == 0,
		"a MsgProp from node 1 without a term", "%s", format(ms))
}

func TestVotesAndAcksAreDeferred(t *testing.T) {
	c, n := start(t, promises, raftharness.VotersUpTo(3))
	voteRequest := raft.Message{Type: raft.MsgVote, From: 2, Term: 1}
	firstAppend := app(2, 1, 0, 0, 0, entries(0, 1)...)
	for _, m := range []raft.Message{voteRequest, firstAppend} {
		n.MustStep(m)
		rd := beginWrite(n)
		c.Check(len(rd.Immediate()) == 0, "no immediate messages", "%s", format(rd.Immediate()))
		endWrite(n, rd)
	}
}

// A single voter wins before its term is durable. After a crash, it could become leader in the same
// term again with different entries, so its appends to the learner must wait until the term is
// written.
func TestAppendsWaitForDurableTerm(t *testing.T) {
	c, n := start(t, promises, raft.ConfState{Voters: []uint64{1}, Learners: []uint64{2}})
	n.Must("Campaign()", n.Campaign())
	rd := beginWrite(n)
	c.Check(len(rd.Immediate()) == 0, "no immediate messages", "%s", format(rd.Immediate()))
}

// The leader writes entries 2 and 3 separately, and only the first write completes.
func TestLeaderCountsOnlyDurableEntries(t *testing.T) {
	c, n := leader(t, counts)
	first := propose(n, 1)
	propose(n, 1)
	n.MustStep(ack(2, 1, 3))
	endWrite(n, first)
	c.Check(n.Commit() < 3, "entry 3 isn't committed: it is durable only on node 2", "%s", n.Describe())
}

func TestEndOfWriteCommits(t *testing.T) {
	c, n := leader(t, commits)
	rd := propose(n, 1)
	n.MustStep(ack(2, 1, 2))
	endWrite(n, rd)
	c.Check(n.Commit() == 2, "entry 2 is committed: it is durable on nodes 1 and 2", "%s", n.Describe())
	own := n.ProgressOf(1)
	c.Check(own.Match == 2 && own.Next == 3, "the leader's own match is 2, and next is 3", "%d and %d",
		own.Match, own.Next)
}

func TestLeaderAloneCommitsNothing(t *testing.T) {
	c, n := leader(t, counts)
	endWrite(n, propose(n, 1))
	c.Check(n.Commit() == 1, "entry 2 isn't committed: it is durable only on node 1", "%s", n.Describe())
}

func TestWriteEndsAfterLeaderIsDeposed(t *testing.T) {
	c, n := leader(t, counts)
	rd := propose(n, 1)
	n.MustStep(ack(2, 1, 2))
	n.MustStep(raftharness.Heartbeat(3, 2, 0))
	endWrite(n, rd)
	c.Check(n.Commit() == 1, "a follower doesn't commit on its own", "%s", n.Describe())
}

func TestWriteEndsAfterLeaderIsRemoved(t *testing.T) {
	c, n := leader(t, counts)
	rd := propose(n, 1)
	_, err := n.ApplyConfChange(raftharness.Change(raftharness.Remove(1)))
	n.Must("applies its own removal", err)
	n.MustStep(ack(2, 1, 2))
	endWrite(n, rd)
	c.Check(n.Commit() == 1, "entry 2 isn't committed: it needs nodes 2 and 3", "%s", n.Describe())
}

// replaceWhileWriting makes a leader begin three writes, for entries 2-4, 5-9 and 10-11. The next
// leader replaces the entries from 8 onward and commits the log up to 9. Then the writes complete
// one by one. It returns the last applied index after each write.
func replaceWhileWriting(t *testing.T) (applied []uint64) {
	t.Helper()
	c, n := leader(t, replaced)
	writes := []raft.Ready{propose(n, 3), propose(n, 5), propose(n, 2)}
	const nextLeader, nextTerm, prevIndex, prevTerm, commit = 2, 2, 7, 1, 9
	replacements := entries(prevIndex, nextTerm, nextTerm) // entries 8 and 9
	n.MustStep(app(nextLeader, nextTerm, prevIndex, prevTerm, commit, replacements...))
	writes = append(writes, beginWrite(n))

	// The second and third writes make the log durable only up to entry 7, because their later
	// entries were replaced. The fourth write contains the new entries 8 and 9.
	lastApplied := uint64(1)
	for i, durable := range []uint64{4, 7, 7, 9} {
		endWrite(n, writes[i])
		for _, e := range beginWrite(n).CommittedEntries {
			lastApplied = e.Index
		}
		c.Check(lastApplied <= durable,
			fmt.Sprintf("no entries to apply after %d: the log is durable only that far", durable),
			"entry %d", lastApplied)
		applied = append(applied, lastApplied)
	}
	c.Check(lastApplied == 9, "entries to apply up to 9: all writes have completed", "up to %d", lastApplied)
	return applied
}

func TestOldWriteMakesNoReplacementDurable(t *testing.T) { replaceWhileWriting(t) }

func TestCrashesBetweenSendAndWrite(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{Seeds: 10, Rules: map[string]string{"": safety.Headline()},
		Options: rafttest.Options{Config: raft.Config{AsyncStorage: true}}})
}
