// The leader's side: when it sends a snapshot, and how it processes responses and reports.
//
// Node 1 is the leader of term 1, and the tests build the responses from nodes 2 and 3 by hand.
// Most tests start by calling the behind function, after which the leader's log ends at 10 and is
// compacted up to 8, and node 3 has only entry 1. 8/1 is the entry with index 8 and term 1.

package stage2ca_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// behind returns the leader of a three-node cluster. Its log ends at 10 and is compacted up to 8.
// Node 2 has the whole log. Node 3 has acknowledged only entry 1.
func behind(c *cluster, options ...raftharness.Option) *node {
	c.T.Helper()
	return behindBy(c, 8, options...)
}

// behindBy is like behind but compacts the log up to the given index.
func behindBy(c *cluster, index uint64, options ...raftharness.Option) *node {
	c.T.Helper()
	n := c.StartEmpty(1, voters(1, 2, 3), options...).WinElection(2, 3)
	n.AckAll(2, 3)
	for range 9 {
		n.MustPropose("x")
	}
	n.AckAll(2)
	compacted(n, index)
	c.Steps = []string{
		"node 1 is the leader of three nodes, with a log up to 10; node 2 has all entries, node 3 has entry 1",
		fmt.Sprintf("node 1: CreateSnapshot(%d) and Compact(%d)", index, index),
	}
	return n
}

// compacted creates a snapshot at index and compacts the log up to that index.
func compacted(n *node, index uint64) {
	n.Cluster.T.Helper()
	n.Cluster.Logf("node %d: CreateSnapshot(%d), Compact(%d)", n.ID, index, index)
	if err := n.Disk.CreateSnapshot(index, voters(1, 2, 3), fmt.Appendf(nil, "state at %d", index)); err != nil {
		n.Cluster.Brokenf("CreateSnapshot returns no error: the log holds the entry", "CreateSnapshot: %v", err)
	}
	if err := n.Disk.Compact(index); err != nil {
		n.Cluster.Brokenf("Compact returns no error: the snapshot covers the entries", "Compact: %v", err)
	}
	if first, _ := n.Disk.FirstIndex(); first != index+1 {
		compacts.Failed(n.Cluster.T, n.Cluster.LastSteps(), fmt.Sprint("first index ", index+1), fmt.Sprint(first))
	}
}

// answersHeartbeats ticks the leader once, which makes it send heartbeats. The followers with the
// given ids respond to them. It returns the leader's other messages.
func answersHeartbeats(n *node, ids ...uint64) []raft.Message {
	n.Cluster.T.Helper()
	var out []raft.Message
	n.Tick()
	n.Cluster.Logf("node %d: Tick", n.ID)
	for _, m := range n.HandleReadies() {
		if m.Type != raft.MsgHeartbeat {
			out = append(out, m)
			continue
		}
		if slices.Contains(ids, m.To) {
			n.MustStep(raft.Message{Type: raft.MsgHeartbeatResp, From: m.To, Term: n.Term(), Context: m.Context})
		}
	}
	return append(out, n.HandleReadies()...)
}

// to returns the appends and snapshots addressed to the given node.
func to(id uint64, messages []raft.Message) []raft.Message {
	var list []raft.Message
	for _, m := range messages {
		if m.To == id && (m.Type == raft.MsgApp || m.Type == raft.MsgSnap) {
			list = append(list, m)
		}
	}
	return list
}

// nextFor returns the appends and snapshots the leader sends to a node, both immediately and after
// the two followers have responded to a heartbeat.
func nextFor(leader *node, id uint64) []raft.Message {
	leader.Cluster.T.Helper()
	sent := leader.HandleReadies()
	sent = append(sent, answersHeartbeats(leader, 2, 3)...)
	return to(id, sent)
}

// list formats messages, one per line.
func list(messages []raft.Message) string {
	s := ""
	for i := range messages {
		s += rafttest.FormatMessage(&messages[i]) + "\n"
	}
	if s == "" {
		return "no message"
	}
	return s
}

// rejectionBy3 returns node 3's rejection of an append that follows the given index. hint is the
// index up to which node 3's log matches.
func rejectionBy3(leader *node, index, hint uint64) raft.Message {
	const hintTerm = 1
	return raftharness.Reject(3, leader.Term(), index, hint, hintTerm)
}

// untilSnapshot simulates node 3, which has only entry 1 and rejects every append, until the leader
// sends it a snapshot. It returns that message.
func untilSnapshot(n *node) raft.Message {
	n.Cluster.T.Helper()
	const rounds = 12 // the leader may back up one entry at a time
	for range rounds {
		for _, m := range to(3, answersHeartbeats(n, 2, 3)) {
			if m.Type == raft.MsgSnap {
				return m
			}
			rejection := rejectionBy3(n, m.Index, 1)
			rejection.Context = m.Context
			n.MustStep(rejection)
			for _, retry := range to(3, n.HandleReadies()) {
				if retry.Type == raft.MsgSnap {
					return retry
				}
			}
		}
	}
	n.Cluster.Rule = sends // the calling test may be checking a different rule
	n.Cluster.Broken("a snapshot for node 3, whose next entry has been compacted",
		fmt.Sprintf("none in %d heartbeat rounds", rounds))
	return raft.Message{}
}

func TestLaggingFollowerGetsSnapshot(t *testing.T) {
	c := newCluster(t, sends)
	n := behind(c)
	m := untilSnapshot(n)
	if m.Term != n.Term() || m.From != 1 || m.Snapshot == nil {
		c.Broken("a MsgSnap with the leader's term", rafttest.FormatMessage(&m))
	}
	meta := m.Snapshot.Metadata
	rightMeta := meta.Index == 8 && meta.Term == 1 && len(meta.ConfState.Voters) == 3
	if !rightMeta || string(m.Snapshot.Data) != "state at 8" {
		c.Brokenf("the snapshot in Storage: at 8/1, voters 1 2 3, with its state",
			"%s with %q", rafttest.FormatMessage(&m), m.Snapshot.Data)
	}
	if p := n.ProgressOf(3); p.State != raft.ProgressSnapshot || p.Snapshot != 8 {
		c.Citing(explain.NoRule).Brokenf("progress of node 3: snapshot, at 8", "%v, at %d", p.State, p.Snapshot)
	}
}

// The follower is missing only one compacted entry. A snapshot at that entry's index is enough.
func TestSnapshotOfNextEntryIsSent(t *testing.T) {
	c := newCluster(t, sends)
	n := behindBy(c, 2)
	if m := untilSnapshot(n); m.Snapshot.Metadata.Index != 2 {
		c.Broken("the snapshot at 2: node 3 is missing entry 2, and the log has the later ones",
			rafttest.FormatMessage(&m))
	}
}

func TestUpToDateFollowerGetsEntries(t *testing.T) {
	c := newCluster(t, sends)
	n := behind(c)
	untilSnapshot(n)
	n.MustPropose("y")
	got := nextFor(n, 2)
	for _, m := range got {
		if m.Type == raft.MsgSnap {
			c.Broken("appends for node 2, which is missing only the last entry", list(got))
		}
	}
	if len(got) == 0 {
		c.Broken("entry 11 for node 2", "nothing")
	}
}

func TestInactiveFollowerGetsNoSnapshot(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	n := behind(c)
	c.Logf("node 3 doesn't respond for two election timeouts")
	var got []raft.Message
	for range 25 {
		got = append(got, to(3, answersHeartbeats(n, 2))...)
		c.Steps = c.Steps[:3] // keeps the report short
	}
	n.ReportUnreachable(3)
	c.Logf("node 1: ReportUnreachable(3)")
	got = append(got, to(3, n.HandleReadies())...)
	for range 25 {
		got = append(got, to(3, answersHeartbeats(n, 2))...)
	}
	for _, m := range got {
		if m.Type == raft.MsgSnap {
			c.Broken("no snapshot for an unresponsive node", list(got))
		}
	}
	if n.HasReady() {
		c.Broken("no Ready until node 3 responds", "HasReady is true")
	}
	staysAboveMatch(n)
	c.Logf("node 3 responds again, with 1 entry")
	untilSnapshot(n)
}

// staysAboveMatch checks that the leader won't send node 3 anything it has already acknowledged.
func staysAboveMatch(n *node) {
	n.Cluster.T.Helper()
	if p := n.ProgressOf(3); p.Next <= p.Match {
		n.Cluster.Brokenf(fmt.Sprintf("the next entry for node 3 is after %d, which it has acknowledged", p.Match),
			"next %d", p.Next)
	}
}

func TestNoAppendsWhileSnapshotIsInFlight(t *testing.T) {
	c := newCluster(t, oneAtATime)
	n := behind(c)
	untilSnapshot(n)
	var got []raft.Message
	for range 5 {
		n.MustPropose("y")
		got = append(got, to(3, n.HandleReadies())...)
		got = append(got, to(3, answersHeartbeats(n, 2, 3))...)
	}
	n.BroadcastCommit()
	got = append(got, to(3, n.HandleReadies())...)
	if len(got) != 0 {
		c.Broken("no append and no further snapshot for node 3", list(got))
	}
	n.HandleReadies()
	if n.HasReady() {
		c.Broken("no Ready", "HasReady is true")
	}
}

func TestReplicationResumesAfterSnapshot(t *testing.T) {
	c := newCluster(t, goesOn)
	n := behind(c)
	untilSnapshot(n)
	n.MustStep(raft.Message{Type: raft.MsgAppResp, From: 3, Term: n.Term(), Index: 8})
	got := nextFor(n, 3)
	isAppend := len(got) > 0 && got[0].Type == raft.MsgApp
	if !isAppend || got[0].Index != 8 || got[0].LogTerm != 1 {
		c.Broken("the append after 8/1 for node 3", list(got))
	}
	if p := n.ProgressOf(3); p.State != raft.ProgressReplicate || p.Match != 8 {
		c.Brokenf("progress of node 3: replicate, match 8", "%v, match %d", p.State, p.Match)
	}
}

// An acknowledgement below the snapshot's index is stale.
func TestStaleResponsesKeepSnapshotPending(t *testing.T) {
	c := newCluster(t, oneAtATime)
	n := behind(c)
	untilSnapshot(n)
	n.MustStep(raft.Message{Type: raft.MsgAppResp, From: 3, Term: n.Term(), Index: 1})
	n.MustStep(rejectionBy3(n, 5, 1))
	got := nextFor(n, 3)
	if len(got) != 0 {
		c.Broken("no message to node 3: the snapshot is still in flight", list(got))
	}
}

func TestFailedSnapshotIsResent(t *testing.T) {
	c := newCluster(t, goesOn)
	n := behind(c)
	untilSnapshot(n)
	n.ReportSnapshot(3, raft.SnapshotFailure)
	c.Logf("node 1: ReportSnapshot(3, failure)")
	if got := to(3, n.HandleReadies()); len(got) != 0 {
		c.Broken("no message to node 3 until it responds", list(got))
	}
	p := n.ProgressOf(3)
	nextIsCompacted := p.Match < p.Next && p.Next <= 8
	if p.State != raft.ProgressProbe || !nextIsCompacted || p.Snapshot != 0 {
		c.Brokenf("progress of node 3: probe, next at a compacted entry that it is missing",
			"%v, match %d, next %d, snapshot %d", p.State, p.Match, p.Next, p.Snapshot)
	}
	untilSnapshot(n)
}

func TestDeliveredSnapshotIsNotResent(t *testing.T) {
	c := newCluster(t, goesOn)
	n := behind(c)
	untilSnapshot(n)
	n.ReportSnapshot(3, raft.SnapshotFinish)
	c.Logf("node 1: ReportSnapshot(3, finish)")
	if got := to(3, n.HandleReadies()); len(got) != 0 {
		c.Broken("no message to node 3 until it responds: it may still be installing the snapshot", list(got))
	}
	if p := n.ProgressOf(3); p.State != raft.ProgressProbe || p.Next != 9 {
		c.Brokenf("progress of node 3: probe, next 9", "%v, next %d", p.State, p.Next)
	}
	got := to(3, answersHeartbeats(n, 2, 3))
	isAppend := len(got) > 0 && got[0].Type == raft.MsgApp
	if !isAppend || got[0].Index != 8 {
		c.Broken("an append after 8/1, the snapshot's last entry", list(got))
	}
	n.MustStep(raft.Message{Type: raft.MsgAppResp, From: 3, Term: n.Term(), Index: 10})
	if n.ProgressOf(3).Match != 10 {
		c.Brokenf("match 10", "match %d", n.ProgressOf(3).Match)
	}
}

// A report may arrive late or refer to a node with no snapshot in flight.
func TestUnexpectedReportsAreIgnored(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	n := behind(c)
	before := n.ProgressOf(2)
	for _, id := range []uint64{2, 9} { // node 2 needs no snapshot, and node 9 isn't a member
		n.ReportSnapshot(id, raft.SnapshotFailure)
		c.Logf("node 1: ReportSnapshot(%d, failure), with no snapshot in flight to that node", id)
		if got := n.ProgressOf(2); got != before {
			c.Brokenf(fmt.Sprintf("unchanged progress for node 2: %v, next %d", before.State, before.Next),
				"%v, next %d", got.State, got.Next)
		}
	}

	f := c.StartEmpty(2, voters(1, 2, 3))
	c.Logf("node 2, a follower: ReportSnapshot(3, failure)")
	if got := panics(func() { f.ReportSnapshot(3, raft.SnapshotFailure) }); got != nil {
		c.Brokenf("no effect", "a panic: %v", got)
	}

	c.Logf("node 3 acknowledges an index past the snapshot; then the transport reports a failure")
	untilSnapshot(n)
	n.MustStep(raft.Message{Type: raft.MsgAppResp, From: 3, Term: n.Term(), Index: 9})
	n.ReportSnapshot(3, raft.SnapshotFailure)
	if got := n.ProgressOf(3); got.Match != 9 || got.Next < 10 {
		c.Brokenf("match 9, next 10 or more", "match %d, next %d", got.Match, got.Next)
	}
}

// failingStorage is a Storage whose Snapshot method can be set to fail or to return an incorrect
// snapshot.
type failingStorage struct {
	*raft.MemoryStorage
	err  error          // if set, Snapshot returns it
	snap *raft.Snapshot // otherwise, if set, Snapshot returns this
}

func (s *failingStorage) Snapshot() (raft.Snapshot, error) {
	if s.err != nil {
		return raft.Snapshot{}, s.err
	}
	if s.snap != nil {
		return *s.snap, nil
	}
	return s.MemoryStorage.Snapshot()
}

// behindOn is like behind but gives the leader a failingStorage.
func behindOn(c *cluster) (*node, *failingStorage) {
	c.T.Helper()
	f := &failingStorage{}
	n := behind(c, func(cfg *raft.Config) {
		f.MemoryStorage = cfg.Storage.(*raft.MemoryStorage)
		cfg.Storage = f
	})
	return n, f
}

func TestUnavailableSnapshotIsRetried(t *testing.T) {
	c := newCluster(t, asksAgain)
	n, storage := behindOn(c)
	storage.err = raft.ErrSnapshotTemporarilyUnavailable
	c.Logf("Storage is still creating the snapshot")
	for range 4 {
		for _, m := range to(3, answersHeartbeats(n, 2, 3)) {
			if m.Type == raft.MsgSnap {
				c.Broken("no MsgSnap: there is no snapshot yet", rafttest.FormatMessage(&m))
			}
			n.MustStep(rejectionBy3(n, m.Index, 1))
			n.HandleReadies()
		}
	}
	if n.HasReady() {
		c.Broken("no Ready until node 3 responds again", "HasReady is true")
	}
	staysAboveMatch(n)
	storage.err = nil
	c.Logf("the snapshot is ready")
	untilSnapshot(n)
}

// tickUntilReadyFails ticks the leader up to six times and returns the first error from Ready. Both
// followers respond to heartbeats, and node 3 rejects all appends. The leader must not send a
// snapshot.
func tickUntilReadyFails(n *node) error {
	n.Cluster.T.Helper()
	for range 6 {
		n.Tick()
		for readies := 0; n.HasReady(); readies++ {
			if readies == raftharness.MaxReadies {
				n.Cluster.Broken("Ready returns an error, because there is no snapshot to send",
					"no error, and HasReady stays true")
			}
			rd, err := n.Ready()
			if err != nil {
				return err
			}
			n.FinishReady(rd)
			for _, m := range rd.Messages {
				switch {
				case m.Type == raft.MsgSnap:
					n.Cluster.Citing(explain.NoRule).Broken("no snapshot is sent", rafttest.FormatMessage(&m))
				case m.Type == raft.MsgHeartbeat:
					n.MustStep(raft.Message{
						Type:    raft.MsgHeartbeatResp,
						From:    m.To,
						Term:    n.Term(),
						Context: m.Context,
					})
				case m.To == 3 && m.Type == raft.MsgApp:
					n.MustStep(rejectionBy3(n, m.Index, 1))
				}
			}
		}
	}
	return nil
}

func TestSnapshotErrorsAreReturned(t *testing.T) {
	c := newCluster(t, asksAgain)
	for _, tt := range []struct {
		name string
		err  error          // the error Storage.Snapshot returns
		snap *raft.Snapshot // otherwise, its result
	}{
		{name: "Storage.Snapshot fails", err: errors.New("disk failure")},
		{name: "Storage.Snapshot returns an empty snapshot", snap: &raft.Snapshot{}},
		{
			name: "Storage.Snapshot returns a snapshot at 1, although entry 2 has been compacted",
			snap: snapshotAt(1, 1, voters(1, 2, 3)),
		},
	} {
		n, storage := behindOn(c)
		c.Logf("%s", tt.name)
		storage.err = tt.err
		storage.snap = tt.snap
		got := tickUntilReadyFails(n)
		otherError := tt.err != nil && !errors.Is(got, tt.err)
		if got == nil || otherError {
			c.Brokenf("Ready returns the error", "%v", got)
		}

		storage.err, storage.snap = nil, nil
		c.Logf("Storage recovers")
		n.HandleReadies()
		if p := n.ProgressOf(3); p.State != raft.ProgressSnapshot { // unless the snapshot was already sent
			untilSnapshot(n)
		}
	}
}
