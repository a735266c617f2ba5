// The follower's side: which snapshots it installs and how it responds.
//
// 9/3 is the entry with index 9 and term 3. logOf(conf, terms...) is a disk whose log has one entry
// per listed term. The tests run a single node and build its leader's messages by hand:
//
//	snap(from, term, snapshotAt(lastIndex, lastTerm, conf))
//	app(from, term, previous index, previous term, commit, entries...)
//	entries(previous index, term of each entry...)
//	heartbeat(from, term, commit)

package stage2ca_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// snapshotAt returns a snapshot whose last entry has the given index and term.
func snapshotAt(index, term uint64, conf raft.ConfState) *raft.Snapshot {
	meta := raft.SnapshotMetadata{Index: index, Term: term, ConfState: conf}
	return &raft.Snapshot{Data: []byte("state"), Metadata: meta}
}

// snap returns a leader's snapshot message.
func snap(from, term uint64, s *raft.Snapshot) raft.Message {
	return raft.Message{Type: raft.MsgSnap, From: from, Term: term, Snapshot: s}
}

// ack checks that the node sends exactly one acknowledgement, with the given index.
func ack(n *node, messages []raft.Message, index uint64) {
	n.Cluster.T.Helper()
	acks := find(messages, raft.MsgAppResp)
	oneAck := len(acks) == 1 && !acks[0].Reject
	if !oneAck || acks[0].Index != index || acks[0].Term != n.Term() {
		n.Cluster.Citing(answers).Broken(fmt.Sprintf("one acknowledgement of %d in term %d", index, n.Term()),
			list(messages))
	}
}

// keeps(n, commit, terms...) checks that the node hasn't installed a snapshot and has the given
// commit index and log terms. It doesn't check the terms of compacted entries.
func keeps(n *node, commit uint64, terms ...uint64) {
	n.Cluster.T.Helper()
	if n.Installed != nil {
		n.Cluster.Brokenf("no snapshot is installed", "one is installed at %d", n.Installed.Metadata.Index)
	}
	last := uint64(len(terms))
	if n.LastIndex() != last || n.HardState().Commit != commit {
		if n.LastIndex() == last {
			n.Cluster.Rule = explain.NoRule
		}
		n.Cluster.Brokenf(fmt.Sprintf("the log up to %d, commit %d", last, commit),
			"the log up to %d, commit %d", n.LastIndex(), n.HardState().Commit)
	}
	for i, want := range terms {
		if got, err := n.TermOf(uint64(i) + 1); err == nil && got != want {
			n.Cluster.Brokenf(fmt.Sprintf("entry %d of term %d", i+1, want), "of term %d", got)
		}
	}
}

// The test checks the node at three points: after Step, while holding the Ready, and after Advance.
func TestSnapshotIsInstalled(t *testing.T) {
	c := newCluster(t, replaces)
	n := c.Start(1, logOf(voters(1, 2, 3), 1, 1, 2, 2))
	n.MustStep(heartbeat(2, 3, 0))
	n.HandleReadies()
	n.MustStep(snap(2, 3, snapshotAt(9, 3, voters(1, 2, 4, 5))))
	st := n.Status()
	if st.LastIndex != 9 || st.LastTerm != 3 || st.HardState.Commit != 9 {
		c.Brokenf("the log ends at 9/3 and is fully committed",
			"it ends at %d/%d, commit %d", st.LastIndex, st.LastTerm, st.HardState.Commit)
	}
	if !slices.Equal(st.ConfState.Voters, []uint64{1, 2, 4, 5}) {
		c.Broken("the snapshot's configuration: 1 2 4 5", rafttest.FormatConf(st.ConfState))
	}

	rd := n.TakeReady()
	hasSnapshot := rd.Snapshot != nil && rd.Snapshot.Metadata.Index == 9 && string(rd.Snapshot.Data) == "state"
	if !hasSnapshot || len(rd.Entries) != 0 {
		c.Broken("a Ready with the snapshot and no entries", formatReady(&rd))
	}
	if len(rd.CommittedEntries) != 0 {
		c.Broken("no entries to apply", formatEntries(rd.CommittedEntries))
	}
	if len(find(rd.Immediate(), raft.MsgAppResp)) != 0 {
		c.Rule = answers
		c.Broken("the acknowledgement is deferred", "it is in Immediate")
	}
	if got := n.Status().Applied; got != 0 {
		c.Brokenf("applied index 0 until Advance", "applied %d", got)
	}

	n.FinishReady(rd)
	sent := append(rd.Messages, n.HandleReadies()...)
	ack(n, sent, 9)
	if got := n.Status().Applied; got != 9 {
		c.Brokenf("applied 9", "applied %d", got)
	}
	for _, index := range []uint64{3, 8} {
		if _, err := n.TermOf(index); !errors.Is(err, raft.ErrCompacted) {
			c.Brokenf(fmt.Sprintf("ErrCompacted for the term of entry %d", index), "%v", err)
		}
	}
	if got, err := n.TermOf(9); got != 3 || err != nil {
		c.Brokenf("entry 9 has term 3", "%d, %v", got, err)
	}
}

// Until the snapshot is durable, Storage still has the old log, which the node must not use. Here
// two appends arrive before the next Ready: a stale one that matches the old log, and one that
// follows the snapshot.
func TestLogEndsAtSnapshotBeforeItIsDurable(t *testing.T) {
	c := newCluster(t, replaces)
	n := c.Start(1, logOf(voters(1, 2, 3), 1, 1, 2, 2))
	n.MustStep(snap(2, 3, snapshotAt(9, 3, voters(1, 2, 3))))
	n.MustStep(app(2, 3, 2, 1, 2, entries(2, 2, 2)...))
	n.MustStep(app(2, 3, 9, 3, 10, entries(9, 3, 3)...))
	if n.LastIndex() != 11 || n.HardState().Commit != 10 {
		c.Brokenf("the log up to 11, commit 10", "up to %d, commit %d", n.LastIndex(), n.HardState().Commit)
	}
	out := n.HandleReadies()
	if acks := find(out, raft.MsgAppResp); len(acks) == 0 || acks[len(acks)-1].Index != 11 {
		c.Rule = answers
		c.Broken("an acknowledgement of entry 11", list(out))
	}
	if len(n.Applied) != 1 || n.Applied[0].Index != 10 {
		c.Broken("only entry 10 is applied after the snapshot", formatEntries(n.Applied))
	}
}

func TestLogContinuesAfterSnapshot(t *testing.T) {
	c := newCluster(t, goesOn)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(snap(2, 1, snapshotAt(8, 1, voters(1, 2, 3))))
	n.HandleReadies()
	n.MustStep(app(2, 1, 8, 1, 9, entries(8, 1, 1)...))
	ack(n, n.HandleReadies(), 10)
	n.MustStep(app(2, 1, 11, 1, 9, entries(11, 1)...))
	if acks := find(n.HandleReadies(), raft.MsgAppResp); len(acks) != 1 || !acks[0].Reject {
		c.Broken("a rejection: the append leaves a gap after entry 10", list(acks))
	}
	if len(n.Applied) != 1 || n.Applied[0].Index != 9 {
		c.Broken("entry 9 is applied", formatEntries(n.Applied))
	}
	c.Logf("node 1 restarts")
	p := c.Start(1, n.Disk)
	if st := p.Status(); st.LastIndex != 10 || st.HardState.Commit != 9 || st.Applied != 8 {
		c.Brokenf("the log up to 10, commit 9, applied 8 (the snapshot's index)",
			"up to %d, commit %d, applied %d", st.LastIndex, st.HardState.Commit, st.Applied)
	}
}

// A write of entries 1 to 12 is pending when a snapshot at 5/2 replaces the log and new entries 6
// and 7 arrive. Completing the old write must not mark the new entries as durable.
func TestSnapshotSupersedesPendingWrite(t *testing.T) {
	c := newCluster(t, replaces)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1)...))
	rd := n.TakeReady()
	n.MustStep(snap(3, 2, snapshotAt(5, 2, voters(1, 2, 3))))
	if n.LastIndex() != 5 {
		c.Brokenf("the log ends at 5, the snapshot's index", "at %d", n.LastIndex())
	}
	n.MustStep(app(3, 2, 5, 2, 7, entries(5, 2, 2)...))
	n.FinishReady(rd)
	n.HandleReadies()
	last, _ := n.Disk.LastIndex()
	if term, err := n.Disk.Term(last); last != 7 || term != 2 || err != nil {
		c.Brokenf("the durable log has the snapshot at 5/2 and entries up to 7/2", "up to %d/%d (%v)", last, term, err)
	}
	if n.Installed == nil || len(n.Applied) != 2 || n.Status().Applied != 7 {
		c.Brokenf("the node installs the snapshot and applies entries 6 and 7",
			"installed %v, applied %s", n.Installed != nil, formatEntries(n.Applied))
	}
}

// A snapshot at or below the commit index is not installed. The node acknowledges its commit index.
func TestStaleSnapshotIsAcknowledgedNotInstalled(t *testing.T) {
	c := newCluster(t, onlyForward)
	n := c.Start(1, logOf(voters(1, 2, 3), 1, 1, 1, 1))
	n.MustStep(app(2, 1, 4, 1, 3))
	n.HandleReadies()
	for _, at := range []uint64{2, 3} {
		n.MustStep(snap(2, 1, snapshotAt(at, 1, voters(1, 2))))
		out := n.HandleReadies()
		keeps(n, 3, 1, 1, 1, 1)
		c.Rule = answers
		ack(n, out, 3)
		c.Rule = onlyForward
	}
	if got := n.Status().ConfState.Voters; len(got) != 3 {
		c.Brokenf("an unchanged configuration", "voters %v", got)
	}

	c.Logf("the same with a compacted log")
	n = c.Start(1, logOf(voters(1, 2, 3), 1, 1, 1, 1))
	n.MustStep(app(2, 1, 4, 1, 4))
	n.HandleReadies()
	compacted(n, 3)
	n.MustStep(snap(2, 1, snapshotAt(2, 1, voters(1, 2, 3))))
	out := n.HandleReadies()
	keeps(n, 4, 1, 1, 1, 1)
	c.Rule = answers
	ack(n, out, 4)
}

// If the log contains the snapshot's last entry, the entries after it are kept, since they may have
// been acknowledged (§7). Any other log is replaced, even if its entry at the snapshot's index has
// a later term (figure 8 of the Raft paper). The test tries every three-entry log with every
// snapshot up to 4/3.
func TestSnapshotOfMatchingEntryKeepsLog(t *testing.T) {
	logs := [][]uint64{
		{1, 1, 1}, {1, 1, 2}, {1, 1, 3}, {1, 2, 2}, {1, 2, 3}, {1, 3, 3}, {2, 2, 2}, {2, 2, 3}, {2, 3, 3}, {3, 3, 3},
	}
	for _, terms := range logs {
		for index := uint64(1); index <= 4; index++ {
			for term := uint64(1); term <= 3; term++ {
				checkSnapshotOnLog(t, terms, index, term)
			}
		}
	}
}

// checkSnapshotOnLog sends a snapshot at index/term to a follower whose log has the given terms.
func checkSnapshotOnLog(t *testing.T, terms []uint64, index, term uint64) {
	t.Helper()
	c := newCluster(t, onlyForward)
	n := c.Start(1, logOf(voters(1, 2, 3), terms...))
	n.MustStep(snap(2, 4, snapshotAt(index, term, voters(1, 2, 3))))
	out := n.HandleReadies()

	logHoldsEntry := int(index) <= len(terms) && terms[index-1] == term
	if logHoldsEntry {
		keeps(n, index, terms...)
		c.Check(len(n.Applied) == int(index), fmt.Sprintf("entries 1 to %d are applied from the log", index),
			"%s", formatEntries(n.Applied))
	} else {
		c.Rule = replaces
		c.Check(n.Installed != nil && n.LastIndex() == index,
			fmt.Sprintf("the snapshot at %d/%d replaces the log with terms %v", index, term, terms),
			"installed %v, log up to %d", n.Installed != nil, n.LastIndex())
	}
	c.Rule = answers
	ack(n, out, index)
}

var errDisk = errors.New("disk failure")

// unreadableLog is a Storage whose Term method fails while the fail field is true.
type unreadableLog struct {
	raft.Storage
	fail bool
}

func (l *unreadableLog) Term(index uint64) (uint64, error) {
	if l.fail {
		return 0, errDisk
	}
	return l.Storage.Term(index)
}

// A node that can't read its log doesn't know whether the snapshot's last entry is in it.
func TestUnreadableLogIsNotReplaced(t *testing.T) {
	c := newCluster(t, asksAgain)
	disk := &unreadableLog{}
	n := c.Start(1, logOf(voters(1, 2, 3), 1, 1, 1, 1), func(cfg *raft.Config) {
		disk.Storage = cfg.Storage
		cfg.Storage = disk
	})
	m := snap(2, 1, snapshotAt(3, 1, voters(1, 2, 3)))
	m.To = 1
	disk.fail = true
	c.Logf("node 1 gets  %s, and Storage fails", rafttest.FormatMessage(&m))
	if err := n.Step(m); !errors.Is(err, errDisk) {
		c.Brokenf("Step returns the error from Storage", "%v", err)
	}
	disk.fail = false
	if acks := find(n.HandleReadies(), raft.MsgAppResp); len(acks) > 0 {
		c.Broken("no response to the snapshot", list(acks))
	}
	keeps(n, 0, 1, 1, 1, 1)
}

func TestSnapshotOfEarlierTermIsRejected(t *testing.T) {
	c := newCluster(t, refuses)
	n := c.Start(1, logOf(voters(1, 2, 3), 5))
	n.MustStep(snap(2, 4, snapshotAt(9, 4, voters(1, 2, 3))))
	out := n.HandleReadies()
	keeps(n, 0, 5)
	if n.Term() != 5 || n.Lead() != raft.None {
		c.Brokenf("term 5, with no known leader", "term %d, leader %d", n.Term(), n.Lead())
	}
	for _, m := range out {
		acknowledges := m.Type == raft.MsgAppResp && !m.Reject
		if m.Term != 5 || acknowledges {
			c.Broken("at most a rejection with term 5", list(out))
		}
	}
	n.MustStep(snap(2, 5, snapshotAt(9, 5, voters(1, 2, 3)))) // accepted in the current term
	ack(n, n.HandleReadies(), 9)
}

func TestInvalidSnapshotIsRejected(t *testing.T) {
	c := newCluster(t, refuses)
	n := c.StartEmpty(1, voters(1, 2, 3))
	for _, tt := range []struct {
		name string
		s    *raft.Snapshot
	}{
		{"no snapshot", nil},
		{"a snapshot with index 0", snapshotAt(0, 1, voters(1, 2))},
		{"a snapshot with term 0", snapshotAt(3, 0, voters(1, 2))},
		{"a snapshot with a higher term than its leader's", snapshotAt(3, 9, voters(1, 2))},
		{"a snapshot whose term is one above its leader's", snapshotAt(3, 8, voters(1, 2))},
		{"a snapshot without voters", snapshotAt(3, 1, raft.ConfState{})},
		{"a snapshot with a duplicate voter", snapshotAt(3, 1, voters(1, 1))},
	} {
		c.Logf("node 1 receives %s from node 2", tt.name)
		var err error
		deliver := func() { // the leader is in term 7
			err = n.Step(raft.Message{Type: raft.MsgSnap, From: 2, To: 1, Term: 7, Snapshot: tt.s})
		}
		if got := panics(deliver); got != nil {
			c.Brokenf("Step returns ErrBadMessage", "a panic: %v", got)
		}
		if !errors.Is(err, raft.ErrBadMessage) {
			c.Brokenf("Step returns ErrBadMessage", "%v", err)
		}
		if n.HasReady() || n.Term() != 0 || n.LastIndex() != 0 {
			c.Brokenf("no change, not even to the term",
				"HasReady %v, term %d, log up to %d", n.HasReady(), n.Term(), n.LastIndex())
		}
	}
	c.Logf("node 1 receives a valid snapshot from node 2")
	err := n.Step(raft.Message{Type: raft.MsgSnap, From: 2, To: 1, Term: 7, Snapshot: snapshotAt(3, 1, voters(1, 2))})
	if err != nil || n.LastIndex() != 3 {
		c.Brokenf("it accepts this one: its log ends at 3", "log up to %d, error %v", n.LastIndex(), err)
	}
}

func TestSnapshotMakesCandidateFollower(t *testing.T) {
	c := newCluster(t, replaces)
	n := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.DisablePreVote = true })
	c.Logf("node 1: Campaign")
	if err := n.Campaign(); err != nil {
		c.Brokenf("a voter may campaign", "%v", err)
	}
	n.HandleReadies()
	n.MustStep(snap(2, n.Term(), snapshotAt(9, n.Term(), voters(1, 2, 3))))
	n.HandleReadies()
	if st := n.Status(); st.SoftState != (raft.SoftState{Lead: 2}) || st.LastIndex != 9 {
		c.Brokenf("a follower of node 2, with a log up to 9", "%+v, log up to %d", st.SoftState, st.LastIndex)
	}
}

// A snapshot may predate the change that added this node, in which case its configuration doesn't
// include the node. The node must install it anyway: a later entry contains that change.
func TestSnapshotOlderThanMembershipIsInstalled(t *testing.T) {
	c := newCluster(t, replaces)
	n := c.StartEmpty(4, raft.ConfState{})
	n.MustStep(snap(2, 1, snapshotAt(9, 1, voters(1, 2, 3))))
	ack(n, n.HandleReadies(), 9)
	if n.Installed == nil || !slices.Equal(n.Status().ConfState.Voters, []uint64{1, 2, 3}) {
		c.Brokenf("installed, with voters 1 2 3",
			"installed %v, voters %v", n.Installed != nil, n.Status().ConfState.Voters)
	}
	if err := n.Campaign(); !errors.Is(err, raft.ErrNotPromotable) {
		c.Brokenf("ErrNotPromotable: the node isn't a voter yet", "%v", err)
	}

	// The node's own configuration may also be out of date and not include the leader.
	c = newCluster(t, answers)
	n = c.StartOutdated()
	n.MustStep(snap(2, 1, snapshotAt(9, 1, voters(1, 2, 3, 4))))
	ack(n, n.HandleReadies(), 9)

	// It may also omit the node itself.
	n = newCluster(t, answers).StartUnlisted()
	n.MustStep(snap(2, 1, snapshotAt(9, 1, voters(1, 2, 3, 4))))
	ack(n, n.HandleReadies(), 9)
}

func TestSnapshotSharesNoMemory(t *testing.T) {
	c := newCluster(t, own)
	n := c.StartEmpty(1, voters(1, 2, 3))
	s := snapshotAt(9, 1, raft.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{7}})
	n.MustStep(snap(2, 1, s))
	rd := n.TakeReady()
	s.Metadata.ConfState.Voters[2] = 99
	s.Metadata.ConfState.Learners[0] = 98
	s.Metadata.Index = 77
	c.Logf("the sender modifies its snapshot: voters 1 2 99")
	meta := rd.Snapshot.Metadata
	if meta.Index != 9 || meta.ConfState.Voters[2] != 3 || meta.ConfState.Learners[0] != 7 {
		c.Brokenf("the Ready is unchanged: at 9, voters [1 2 3] learners [7]",
			"at %d, voters %s", meta.Index, rafttest.FormatConf(meta.ConfState))
	}
	n.FinishReady(rd)
	if got := n.Status().ConfState; got.Voters[2] != 3 || got.Learners[0] != 7 {
		c.Broken("the node's configuration: [1 2 3] learners [7]", rafttest.FormatConf(got))
	}
}
