// The follower's side of replication. The tests run only node 1 and build its leader's appends by
// hand:
//
//	app(term, previous index, previous term, commit, terms of new entries...)
//
// 2/1 is the entry with index 2 and term 1. For example, app(3, 2, 1, 0, 3, 3) comes from the
// leader of term 3. It carries commit index 0 and entries 3/3 and 4/3, which follow entry 2/1. A
// log is written as the list of its entries' terms, starting at index 1.

package stage2ab_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
)

// follower starts node 1 of three. Its log has the given terms.
func follower(c *cluster, logTerms ...uint64) *node {
	c.T.Helper()
	return c.Start(1, logOf(votersUpTo(3), logTerms...))
}

// newcomer starts node 1 with no members, like every new replica. Its log has the given terms.
func newcomer(c *cluster, logTerms ...uint64) *node {
	c.T.Helper()
	c.Logf("node 1 was just added, so it doesn't know any members, even itself")
	return c.Start(1, logOf(raft.ConfState{}, logTerms...))
}

// The consistency check (figure 2, AppendEntries 2; §5.3).
func TestAppendNeedsMatchingPreviousEntry(t *testing.T) {
	for _, tt := range []struct {
		have   []uint64 // the log before the append
		m      raft.Message
		accept bool
		want   []uint64 // the log afterwards
	}{
		{have: nil, m: app(3, 0, 0, 0, 1, 2), accept: true, want: []uint64{1, 2}},
		{have: []uint64{1, 2}, m: app(3, 2, 2, 0, 3), accept: true, want: []uint64{1, 2, 3}},
		{have: []uint64{1, 2}, m: app(3, 2, 2, 0), accept: true, want: []uint64{1, 2}},
		{have: []uint64{1}, m: app(3, 2, 2, 0, 3), accept: false, want: []uint64{1}},
		{have: []uint64{1, 1}, m: app(3, 2, 2, 0, 3), accept: false, want: []uint64{1, 1}},
		{have: []uint64{1, 3}, m: app(3, 2, 2, 0, 3), accept: false, want: []uint64{1, 3}},
	} {
		c := newCluster(t, matching)
		n := follower(c, tt.have...)
		m := responseTo(n, tt.m)
		accepted := !m.Reject
		if accepted != tt.accept {
			want := fmt.Sprintf("a rejection (no …): a log with terms %v has no entry %d/%d",
				tt.have, tt.m.Index, tt.m.LogTerm)
			if tt.accept {
				want = fmt.Sprintf("an acknowledgement (has …): a log with terms %v matches at %d/%d",
					tt.have, tt.m.Index, tt.m.LogTerm)
			}
			c.Broken(want, format([]raft.Message{m}))
		}
		if m.Reject && m.Index != tt.m.Index {
			c.Broken(fmt.Sprintf("a rejection with the index of the missing entry, %d", tt.m.Index),
				format([]raft.Message{m}))
		}
		hasLog(n, tt.want...)
	}

	n := newcomer(newCluster(t, matching))
	responseTo(n, app(1, 0, 0, 0, 1))
	hasLog(n, 1)

	n = newCluster(t, matching).StartOutdated()
	responseTo(n, app(1, 0, 0, 0, 1))
	hasLog(n, 1)

	n = newCluster(t, matching).StartUnlisted()
	responseTo(n, app(1, 0, 0, 0, 1))
	hasLog(n, 1)
}

// Conflicting entries are replaced and matching ones are kept (figure 2, AppendEntries 3 and 4).
func TestConflictingEntriesAreReplaced(t *testing.T) {
	for _, tt := range []struct {
		have []uint64 // the log before the append
		m    raft.Message
		want []uint64 // the log afterwards
	}{
		{have: []uint64{1, 1, 1}, m: app(3, 1, 1, 0, 2, 2), want: []uint64{1, 2, 2}},
		{have: []uint64{1, 1, 1, 1}, m: app(3, 1, 1, 0, 2), want: []uint64{1, 2}},
		{have: []uint64{1, 1, 1}, m: app(3, 0, 0, 0, 1, 1, 2, 2), want: []uint64{1, 1, 2, 2}},
		{have: []uint64{1}, m: app(3, 0, 0, 0, 2), want: []uint64{2}},
		{have: []uint64{1, 1, 1}, m: app(3, 1, 1, 0, 1, 1, 3), want: []uint64{1, 1, 1, 3}},
	} {
		c := newCluster(t, conflicts)
		n := follower(c, tt.have...)
		responseTo(n, tt.m)
		hasLog(n, tt.want...)
		n = n.Restart()
		hasLog(n, tt.want...)
		if s := n.Status(); s.LastTerm != tt.want[len(tt.want)-1] || s.LastIndex != uint64(len(tt.want)) {
			c.Broken("the same log after a restart", n.Describe())
		}
	}
}

// Entries that are already in the log are not written again.
func TestKnownEntriesAreNotWrittenAgain(t *testing.T) {
	c := newCluster(t, conflicts)
	n := follower(c, 1, 1, 1)
	n.MustStep(app(2, 0, 0, 0, 1, 1, 1, 2))
	rd := n.TakeReady()
	if len(rd.Entries) != 1 || rd.Entries[0].Index != 4 {
		c.Broken("the Ready has entry 4 only: the log already holds entries 1 to 3",
			raftharness.FormatEntries(rd.Entries))
	}
}

// Each of these appends matches the log but ends before the log does. The later entries must be
// kept.
func TestStaleAppendDoesNotTruncate(t *testing.T) {
	c := newCluster(t, conflicts)
	n := follower(c, 1, 1, 1, 1)
	for _, m := range []raft.Message{app(2, 1, 1, 0, 1), app(2, 0, 0, 0), app(2, 2, 1, 0), app(2, 0, 0, 0, 1, 1)} {
		responseTo(n, m)
		hasLog(n, 1, 1, 1, 1)
	}

	// The provided code (stepAppend) protects an entry that the node knows from another source to
	// be committed.
	c.Logf("node 1: CommitTo(2)")
	n.CommitTo(2)
	responseTo(n, app(3, 1, 1, 0, 3))
	hasLog(n, 1, 1, 1, 1)
}

// The log is truncated twice in a row: first with a disk write between the two truncations, then
// without one.
func TestEntriesAreReplacedTwice(t *testing.T) {
	c := newCluster(t, conflicts)
	n := follower(c, 1, 1, 1)
	responseTo(n, app(2, 1, 1, 0, 2, 2, 2))
	responseTo(n, app(3, 2, 2, 0, 3))
	hasLog(n, 1, 2, 3)
	c.Logf("node 1 receives two appends before its next Ready")
	n.MustStep(app(4, 1, 1, 0, 4, 4))
	n.MustStep(app(5, 2, 4, 0, 5, 5))
	n.Drain()
	hasLog(n, 1, 4, 5, 5)
}

// An acknowledgement carries the index at which the append ends, even if the follower's log is
// longer. The entries after that index may differ from the leader's.
func TestAckCoversOnlyTheMessage(t *testing.T) {
	for _, tt := range []struct {
		m    raft.Message
		want uint64 // the acknowledged index
	}{
		{m: app(2, 2, 1, 0), want: 2},
		{m: app(2, 1, 1, 0, 1), want: 2},
		{m: app(2, 0, 0, 0), want: 0},
		{m: app(2, 4, 1, 0, 2), want: 5},
		{m: app(2, 3, 1, 0, 2, 2), want: 5},
		{m: app(2, 4, 1, 0), want: 4},
	} {
		c := newCluster(t, ackedPrefix)
		n := follower(c, 1, 1, 1, 1)
		if m := responseTo(n, tt.m); m.Reject || m.Index != tt.want {
			want := fmt.Sprintf("an acknowledgement of %d: the log has four entries, but the message covers it only "+
				"up to that index", tt.want)
			c.Broken(want, format([]raft.Message{m}))
		}
	}
}

// The logs match up to the commit index, so the follower may respond to a stale append with that
// index.
func TestAppendBelowCommitIsAcknowledged(t *testing.T) {
	c := newCluster(t, ackedPrefix)
	n := follower(c, 1, 1, 1, 1)
	responseTo(n, app(2, 3, 1, 3))
	committed(n, 3)
	m := responseTo(n, app(2, 1, 1, 3, 1))
	if m.Reject || m.Index < 2 || m.Index > 3 {
		c.Broken("an acknowledgement of 2, the end of the append, or of 3, the commit index", format([]raft.Message{m}))
	}
	hasLog(n, 1, 1, 1, 1)
}

// The follower's commit index becomes the minimum of the leader's commit index and the index at
// which the append ends.
func TestFollowerCommitsWhatTheMessageCovers(t *testing.T) {
	for _, tt := range []struct {
		m    raft.Message
		want uint64 // the follower's commit index
	}{
		{m: app(2, 1, 1, 3), want: 1},
		{m: app(2, 3, 1, 2), want: 2},
		{m: app(2, 1, 1, 9, 1), want: 2},
		{m: app(2, 4, 1, 9, 2), want: 5},
		{m: app(2, 0, 0, 4), want: 0},
		{m: app(2, 2, 1, 1<<60), want: 2},
	} {
		c := newCluster(t, followerCommit)
		n := follower(c, 1, 1, 1, 1)
		responseTo(n, tt.m)
		committed(n, tt.want)
		responseTo(n, app(2, 0, 0, 0, 1)) // a stale append must not lower the commit index
		committed(n, tt.want)
	}
}

func TestRejectedAppendCommitsNothing(t *testing.T) {
	c := newCluster(t, followerCommit)
	n := follower(c, 1, 1, 1)
	responseTo(n, app(3, 3, 2, 3, 3))
	committed(n, 0)
}

// A heartbeat raises the commit index to the one it carries, but never lowers it.
func TestHeartbeatAdvancesCommit(t *testing.T) {
	c := newCluster(t, followerCommit)
	n := follower(c, 1, 1, 1)
	for _, tt := range []struct{ send, want uint64 }{{2, 2}, {1, 2}, {3, 3}, {0, 3}} {
		n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 1, Commit: tt.send})
		committed(n, tt.want)
	}
	if !slices.Equal(n.Payloads(), []string{"1/1", "2/1", "3/1"}) {
		c.Broken("entries 1 to 3 are applied once each", fmt.Sprint(n.Payloads()))
	}

	n = newcomer(newCluster(t, followerCommit), 1)
	n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 1, Commit: 1})
	committed(n, 1)

	n = newCluster(t, followerCommit).StartUnlisted(1)
	n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 1, Commit: 1})
	committed(n, 1)

	c = newCluster(t, followerCommit)
	n = c.StartOutdated(1)
	sent := n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 1, Commit: 1})
	committed(n, 1)
	c.Check(len(find(sent, raft.MsgHeartbeatResp, 2)) == 1, "one response to node 2", "%s", format(sent))
}

// Entries 1 and 2 are committed. The leaders of terms 3 and 4 each replace entry 3. The leader of
// term 5 resends entry 1, which changes nothing.
func TestCommittedEntriesAreNotReplaced(t *testing.T) {
	c := newCluster(t, appendOnly)
	n := follower(c, 1, 1, 1)
	responseTo(n, app(1, 3, 1, 2))
	n.Receive(app(3, 2, 1, 2, 3))
	hasLog(n, 1, 1, 3)
	n.Receive(app(4, 2, 1, 2, 4))
	hasLog(n, 1, 1, 4)
	n.Receive(app(5, 0, 0, 0, 1))
	hasLog(n, 1, 1, 4)
	committed(n, 2)
}

// The hint is the last index up to which the logs may match (end of §5.3). It identifies the
// follower's last entry whose index and term are both no higher than those of the entry before the
// append.
func TestRejectionCarriesHint(t *testing.T) {
	for _, tt := range []struct {
		have []uint64
		m    raft.Message
		hint uint64
	}{
		{have: []uint64{1, 1}, m: app(3, 9, 3, 0), hint: 2},
		{have: []uint64{1, 1, 2, 2, 2}, m: app(4, 4, 1, 0, 4), hint: 2},
		{have: []uint64{1, 1, 3, 3, 3}, m: app(5, 5, 2, 0, 5), hint: 2},
		{have: []uint64{2, 2, 2}, m: app(3, 3, 1, 0, 3), hint: 0},
	} {
		c := newCluster(t, convergence)
		n := follower(c, tt.have...)
		m := responseTo(n, tt.m)
		var hintTerm uint64
		if tt.hint > 0 {
			hintTerm = tt.have[tt.hint-1]
		}
		if !m.Reject || m.Hint != tt.hint || m.LogTerm != hintTerm {
			want := fmt.Sprintf("a log with terms %v rejects an append after %d/%d with hint %d",
				tt.have, tt.m.Index, tt.m.LogTerm, tt.hint)
			c.Broken(want, format([]raft.Message{m}))
		}
	}
}

// An index beyond the end of the log can't be committed. A heartbeat with such an index is ignored.
// Calling CommitTo with one is a bug and causes a panic.
func TestCommitBeyondLog(t *testing.T) {
	c := newCluster(t, followerCommit)
	n := follower(c, 1, 1, 1)
	n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 1, Commit: 3})
	n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 1, Commit: 4})
	committed(n, 3)
	c.Logf("node 1: CommitTo(4)")
	panicValue := raftharness.Panics(func() { n.CommitTo(4) })
	if panicValue == nil {
		c.Broken("a panic: the log ends at entry 3", n.Describe())
	}
}

var errDisk = errors.New("disk failure")

// failingDisk is a Storage that fails on demand: if a test sets fail, the next read fails.
type failingDisk struct {
	raft.Storage
	fail bool
}

func (d *failingDisk) Term(index uint64) (uint64, error) {
	if d.fail {
		d.fail = false
		return 0, errDisk
	}
	return d.Storage.Term(index)
}

func (d *failingDisk) Entries(lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	if d.fail {
		d.fail = false
		return nil, errDisk
	}
	return d.Storage.Entries(lo, hi, maxBytes)
}

// use is an option that puts d between a node and its disk.
func (d *failingDisk) use(cfg *raft.Config) {
	d.Storage = cfg.Storage
	cfg.Storage = d
}

// A follower that can't read its log neither accepts nor rejects an append.
func TestStorageErrorsAreReturned(t *testing.T) {
	for name, m := range explain.InOrder(map[string]raft.Message{
		"the term of the entry before the append": app(3, 2, 1, 0),
		"the term of an entry in the append":      app(3, 0, 0, 0, 1, 1),
		"the terms before a missing entry":        app(3, 9, 1, 0),
	}) {
		c := newCluster(t, storageErrors)
		disk := &failingDisk{}
		n := c.Start(1, logOf(votersUpTo(3), 1, 1, 2, 2), disk.use)
		n.Receive(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 3})
		disk.fail = true
		m.To = 1
		c.Logf("node 1 gets  %s, and Storage fails", format([]raft.Message{m}))
		if err := n.Step(m); !errors.Is(err, errDisk) {
			c.Broken("Step returns the Storage error for "+name, explain.Mismatch(err, errDisk))
		}
		if got := find(n.Drain(), raft.MsgAppResp); len(got) > 0 {
			c.Broken("no response: the node doesn't know whether it has the entry", format(got))
		}
	}
}

// The leader numbers its heartbeat rounds, and an append's Context is the current round number.
// Every response, even a rejection, echoes that number, confirming to the leader that it was still
// the leader in that round.
func TestRejectionRepeatsRound(t *testing.T) {
	c := newCluster(t, rounds)
	n := follower(c, 1)
	m := app(2, 5, 2, 0)
	m.Context = 9
	if got := responseTo(n, m); !got.Reject || got.Context != 9 {
		c.Broken("a rejection with Context 9, like the append",
			fmt.Sprintf("%s, Context %d", format([]raft.Message{got}), got.Context))
	}
}

// The entry before this append has been compacted, so the follower can't check its term. It must
// still acknowledge the append, because a rejection would make the leader try an even earlier
// entry.
func TestAppendBeforeCompactedEntriesIsAcknowledged(t *testing.T) {
	c := newCluster(t, matching)
	disk := logOf(votersUpTo(3), 1, 1, 1, 1, 1)
	compactUpTo(t, disk, 4)
	n := c.Start(1, disk)
	c.Logf("node 1 has a snapshot at 4/1 and entry 5/1")
	m := responseTo(n, app(2, 1, 1, 4, 1, 1))
	if m.Reject || (m.Index != 3 && m.Index != 4) {
		c.Broken("an acknowledgement of 3, the end of the append, or of 4, the commit index", format([]raft.Message{m}))
	}
}
