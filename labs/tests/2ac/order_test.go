// The order of effects: some messages wait until their Ready is written to disk, nothing counts as
// durable or applied before Advance, and input may arrive between Ready and Advance.
//
// TakeReady only calls Ready. FinishReady writes and applies that Ready, then calls Advance.
// HandleReady does both, and HandleReadies repeats this until the node is idle. Messages from other
// nodes are built by hand:
//
//	app(from, term, previous index, previous term, commit, entries...)
//	entries(previous index, term of each entry...)

package stage2ac_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// mustDefer reports whether a message must wait for the write.
func mustDefer(m raft.Message) bool {
	return m.Type == raft.MsgVoteResp || m.Type == raft.MsgAppResp
}

// onlyImmediate fails the test if rd.Immediate has a message that must wait for the write.
func onlyImmediate(n *node, rd raft.Ready) {
	n.Cluster.T.Helper()
	for _, m := range rd.Immediate() {
		if mustDefer(m) {
			n.Cluster.Broken("deferred until the write is durable: "+rafttest.FormatMessage(&m), "it is in Immediate")
		}
	}
}

func TestVotesAndAcksWaitForTheWrite(t *testing.T) {
	c := newCluster(t, promises)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(raft.Message{Type: raft.MsgVote, From: 2, Term: 1})
	rd := n.HandleReady()
	onlyImmediate(n, rd)
	if len(find(rd.Deferred(), raft.MsgVoteResp)) != 1 || rd.HardState.Vote != 2 {
		c.Broken("one Ready with the vote in HardState and the response in Deferred", formatReady(&rd))
	}
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1)...))
	rd = n.HandleReady()
	onlyImmediate(n, rd)
	if len(find(rd.Deferred(), raft.MsgAppResp)) != 1 || len(rd.Entries) != 1 {
		c.Broken("one Ready with the entry, and its acknowledgement in Deferred", formatReady(&rd))
	}
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 1, Snapshot: snapshotAt(9, 1)})
	rd = n.HandleReady()
	onlyImmediate(n, rd)
	if len(find(rd.Deferred(), raft.MsgAppResp)) != 1 || rd.Snapshot == nil {
		c.Broken("one Ready with the snapshot, and its acknowledgement in Deferred", formatReady(&rd))
	}

	c.Logf("node 1, the leader, proposes an entry and rejects a vote request")
	p := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.DisableCheckQuorum = true }).WinElection(2, 3)
	p.AckAll(2, 3)
	p.MustPropose("x")
	p.MustStep(raft.Message{Type: raft.MsgVote, From: 3, Term: p.Term()})
	onlyImmediate(p, p.HandleReady())
}

// A node that sends a term before it is durable may forget that term in a crash. It could then
// campaign or vote in the same term again, and the term could end up with two leaders.
func TestNewTermIsDurableBeforeItIsSent(t *testing.T) {
	c := newCluster(t, promises)
	// The only voter wins immediately. Its learner must not see the term before it is durable.
	n := c.StartEmpty(1, raft.ConfState{Voters: []uint64{1}, Learners: []uint64{2}})
	c.Logf("node 1: Campaign (it is the only voter; node 2 is a learner)")
	if err := n.Campaign(); err != nil {
		c.Brokenf("a voter may campaign", "%v", err)
	}
	durableTerm := uint64(0)
	sent := 0                                 // the number of appends
	for i := 0; n.HasReady() && i < 20; i++ { // the limit stops a node that is never idle
		rd := n.TakeReady()
		for _, m := range rd.Immediate() {
			if m.Term > durableTerm {
				c.Brokenf(fmt.Sprintf("the durable term is %d, so this message is deferred: %s",
					durableTerm, rafttest.FormatMessage(&m)),
					"it is in Immediate")
			}
		}
		sent += len(find(rd.Messages, raft.MsgApp))
		n.FinishReady(rd)
		hard, _, _ := n.Disk.InitialState()
		durableTerm = hard.Term
	}
	if sent == 0 {
		c.Rule = once
		c.Broken("an append to the learner", "none")
	}

	c.Logf("a new node 1, one of three, campaigns")
	p := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.DisablePreVote = true })
	if err := p.Campaign(); err != nil {
		c.Brokenf("a voter may campaign", "%v", err)
	}
	rd := p.HandleReady()
	if len(find(rd.Immediate(), raft.MsgVote)) > 0 || rd.HardState.Vote != 1 {
		c.Brokenf("its own vote in HardState, and the vote requests for term 1 in Deferred",
			"%s; immediate: %d", formatReady(&rd), len(rd.Immediate()))
	}
}

func TestSequentialAppendDefersAllMessages(t *testing.T) {
	c := newCluster(t, promises)
	n := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.SequentialAppend = true }).WinElection(2, 3)
	n.AckAll(2, 3)
	n.MustPropose("x")
	rd := n.HandleReady()
	if len(rd.Immediate()) != 0 || len(find(rd.Deferred(), raft.MsgApp)) == 0 {
		c.Brokenf("with SequentialAppend, Immediate is empty and the appends are in Deferred",
			"%d immediate, %d deferred", len(rd.Immediate()), len(rd.Deferred()))
	}
}

// The leader counts itself for an entry only after Advance.
func TestLeaderCountsItselfAfterAdvance(t *testing.T) {
	c := newCluster(t, durable)
	n := c.StartEmpty(1, voters(1, 2, 3)).WinElection(2, 3)
	n.AckAll(2, 3)
	commit := n.Status().HardState.Commit
	n.MustPropose("x")
	rd := n.TakeReady()
	n.MustStep(raft.Message{Type: raft.MsgAppResp, From: 2, Term: n.Term(), Index: n.LastIndex()})
	if got := n.Status().HardState.Commit; got != commit {
		c.Brokenf(fmt.Sprintf("commit %d before Advance: entry %d is durable only on node 2", commit, n.LastIndex()),
			"commit %d", got)
	}
	n.FinishReady(rd)
	if got := n.Status().HardState.Commit; got != n.LastIndex() {
		c.Brokenf(fmt.Sprintf("commit %d: the entry is durable on two of three nodes (1 and 2)", n.LastIndex()),
			"commit %d", got)
	}
	n.HandleReadies()
	if got := n.Applied[len(n.Applied)-1]; string(got.Data) != "x" {
		c.Brokenf("x is applied", "the last entry applied is %s", rafttest.FormatEntry(&got))
	}

	c.Logf("node 1 is the only voter: it commits entries once they are durable")
	p := c.StartEmpty(1, voters(1)).WinElection()
	p.HandleReadies()
	commit = p.Status().HardState.Commit
	p.MustPropose("y")
	rd = p.TakeReady()
	if got := p.Status().HardState.Commit; got != commit || len(rd.CommittedEntries) != 0 {
		c.Brokenf(fmt.Sprintf("commit %d before Advance", commit), "commit %d", got)
	}
	p.FinishReady(rd)
	p.HandleReadies()
	if got := p.Applied[len(p.Applied)-1]; string(got.Data) != "y" {
		c.Brokenf("y is applied", "the last entry applied is %s", rafttest.FormatEntry(&got))
	}
}

func TestAdvanceRaisesApplied(t *testing.T) {
	c := newCluster(t, durable)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 2, entries(0, 1, 1, 1)...))
	rd := n.TakeReady()
	if got := n.Status().Applied; got != 0 {
		c.Brokenf("Applied 0 before Advance", "Applied %d", got)
	}
	n.FinishReady(rd)
	n.HandleReadies()
	if got := n.Status().Applied; got != 2 {
		c.Brokenf("Applied 2", "Applied %d", got)
	}
}

// Advance must mark as done only what its Ready contained. Input that arrives in between belongs to
// the next Ready.
func TestInputBetweenReadyAndAdvance(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1)).WinElection()
	n.HandleReadies()
	n.MustPropose("a")
	rd := n.TakeReady()
	n.MustPropose("b")
	n.FinishReady(rd)
	n.HandleReadies()
	var got []string
	for _, e := range n.Applied {
		if len(e.Data) > 0 {
			got = append(got, string(e.Data))
		}
	}
	if !slices.Equal(got, []string{"a", "b"}) {
		c.Brokenf("a and b are stored and applied once each", "applied %q", got)
	}
	if last, _ := n.Disk.LastIndex(); last != n.LastIndex() {
		c.Brokenf(fmt.Sprintf("the durable log ends at %d, like the node's", n.LastIndex()), "it ends at %d", last)
	}

	c.Logf("a follower receives a message between Ready and Advance")
	f := c.StartEmpty(1, voters(1, 2, 3))
	f.MustStep(app(2, 1, 0, 0, 0, entries(0, 1)...))
	rd = f.TakeReady()
	f.MustStep(app(2, 1, 1, 1, 0, entries(1, 1)...))
	f.FinishReady(rd)
	if acks := find(f.HandleReadies(), raft.MsgAppResp); len(acks) != 1 || acks[0].Index != 2 {
		c.Brokenf("the next Ready acknowledges entry 2", "%d acknowledgements", len(acks))
	}
}

// A new leader replaces entries while they are being written (§5.3).
func TestTruncationBetweenReadyAndAdvance(t *testing.T) {
	c := newCluster(t, durable)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1, 1, 1)...))
	rd := n.TakeReady()
	n.MustStep(app(3, 2, 1, 1, 0, entries(1, 2)...))
	n.FinishReady(rd)
	n.HandleReadies()
	onDisk(n, 1, 2)

	c.Logf("the same test with a longer log")
	n = c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1)...))
	rd = n.TakeReady()
	n.MustStep(app(3, 2, 0, 0, 0, entries(0, 2, 2, 2)...))
	n.FinishReady(rd)
	n.HandleReadies()
	onDisk(n, 2, 2, 2)
}

// onDisk checks that the durable log has entries with the given terms, starting at index 1.
func onDisk(n *node, want ...uint64) {
	n.Cluster.T.Helper()
	last, _ := n.Disk.LastIndex()
	list, _ := n.Disk.Entries(1, last+1, math.MaxUint64)
	if !slices.EqualFunc(list, entries(0, want...), sameEntry) {
		n.Cluster.Broken("the durable log "+formatEntries(entries(0, want...)), formatEntries(list))
	}
}

// TestReadyIsImmutable checks that a Ready and its node don't overwrite each other's memory. Later
// input must not change a Ready that the caller holds, and when the caller appends to a Ready's
// slices, the node must not change.
func TestReadyIsImmutable(t *testing.T) {
	c := newCluster(t, immutable)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 1, entries(0, 1, 1, 1)...))
	rd := n.TakeReady()
	same := watchReady(c, &rd)
	n.MustStep(app(3, 2, 1, 1, 1, entries(1, 2, 2)...))
	same("a truncation")
	// A caller may append to its slices. Doing so must not change the log.
	appendAsCaller(c, rd)
	c.Logf("the caller appends messages for nodes 99 and 98 to rd.Messages and rd.Immediate()")
	_ = append(rd.Messages, raft.Message{Type: raft.MsgApp, To: 99})
	_ = append(rd.Immediate(), raft.Message{Type: raft.MsgApp, To: 98})
	same("the caller appended to its slices")
	n.FinishReady(rd)
	for i := range uint64(40) {
		n.MustStep(app(3, 2, 3+i, 2, 1, entries(3+i, 2)...))
		n.HandleReadies()
	}
	same("forty more entries")

	c.Logf("on a leader, the caller appends to a Ready's entries while a client proposes more")
	p := c.StartEmpty(1, voters(1, 2, 3)).WinElection(2, 3)
	p.AckAll(2, 3)
	p.MustPropose("a")
	rd = p.TakeReady()
	p.MustPropose("b")
	appendAsCaller(c, rd)
	p.FinishReady(rd)
	if got := p.TakeReady().Entries; len(got) != 1 || string(got[0].Data) != "b" {
		c.Broken("entry b, unchanged", formatEntries(got),
			"append writes into a slice's spare capacity: does rd.Entries share that with the node's log?")
	}

	// A leader is deposed while the caller holds a Ready, and the leader of term 9 replaces the
	// entry in that Ready.
	p = c.StartEmpty(1, voters(1, 2, 3)).WinElection(2, 3)
	p.AckAll(2, 3)
	p.MustPropose("a")
	rd = p.TakeReady()
	same = watchReady(c, &rd)
	p.MustPropose("b")
	p.MustStep(raft.Message{Type: raft.MsgVoteResp, From: 3, Term: 9, Reject: true})
	previous := rd.Entries[0].Index - 1
	const previousTerm = 1 // the term in which the node was leader
	p.MustStep(app(3, 9, previous, previousTerm, 0, entries(previous, 9)...))
	same("a loss of leadership and a truncation")
	appendAsCaller(c, rd)
	p.FinishReady(rd)
	p.HandleReadies()
	same("the next Ready")
	if last, _ := p.Disk.LastIndex(); last != rd.Entries[0].Index {
		c.Brokenf(fmt.Sprintf("the new leader's log, up to %d", rd.Entries[0].Index), "the log on disk "+
			"ends at %d", last)
	}
}

// appendAsCaller appends to a Ready's entries, as the owner of a slice is allowed to.
func appendAsCaller(c *raftharness.Cluster, rd raft.Ready) {
	c.Logf(`the caller runs append(rd.Entries, 99/99 "the caller's") on the last Ready`)
	_ = append(rd.Entries, raft.Entry{Term: 99, Index: 99, Data: []byte("the caller's")})
}

// watchReady records the contents of rd. The returned function fails the test if they have changed;
// its argument describes what happened in the meantime.
func watchReady(c *raftharness.Cluster, rd *raft.Ready) (same func(when string)) {
	stored := formatEntries(rd.Entries)
	applied := formatEntries(rd.CommittedEntries)
	sent := formatReady(rd)
	return func(when string) {
		c.T.Helper()
		if got := formatEntries(rd.Entries); got != stored {
			c.Brokenf("Entries are unchanged: "+stored, "after %s: %s", when, got)
		}
		if got := formatEntries(rd.CommittedEntries); got != applied {
			c.Brokenf("CommittedEntries are unchanged: "+applied, "after %s: %s", when, got)
		}
		if got := formatReady(rd); got != sent {
			c.Brokenf("the Ready is unchanged: "+sent, "after %s: %s", when, got)
		}
	}
}

func TestWrongCallOrderPanics(t *testing.T) {
	c := newCluster(t, called)
	n := c.StartEmpty(1, voters(1, 2, 3))
	if got := panics(n.Advance); got != raft.ErrAdvanceWithoutReady {
		c.Logf("node 1: Advance, without a Ready")
		c.Brokenf("a panic with raft.ErrAdvanceWithoutReady", "%v", got)
	}
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1)...))
	rd := n.TakeReady()
	if got := panics(func() { _, _ = n.Ready() }); got != raft.ErrReadyTwice {
		c.Logf("node 1: Ready again, without Advance")
		c.Brokenf("a panic with raft.ErrReadyTwice", "%v", got)
	}
	n.FinishReady(rd)
	if got := panics(n.Advance); got != raft.ErrAdvanceWithoutReady {
		c.Logf("node 1: Advance again")
		c.Brokenf("a panic with raft.ErrAdvanceWithoutReady", "%v", got)
	}
	n.HandleReadies()
	if n.LastIndex() != 1 {
		c.Brokenf("the node keeps working, and its log ends at 1", "its log ends at %d", n.LastIndex())
	}
}

// The applied index must be exact: Raft accepts the next configuration change once it considers the
// previous one applied.
func TestAdvanceAppliesOnlyReturnedEntries(t *testing.T) {
	c := newCluster(t, durable)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1, 1, 1)...))
	n.HandleReadies()
	n.MustStep(app(2, 1, 3, 1, 1)) // commits entry 1
	rd := n.TakeReady()
	n.MustStep(app(2, 1, 3, 1, 3)) // commits entries 2 and 3
	n.FinishReady(rd)
	if got := n.Status().Applied; got != 1 {
		c.Brokenf("Applied 1: entries 2/1 and 3/1 are committed, but no Ready has returned them", "Applied %d", got)
	}
}
