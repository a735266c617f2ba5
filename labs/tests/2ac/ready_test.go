// A Ready contains each effect once, when it is due.
//
// TakeReady only calls Ready. FinishReady writes and applies that Ready, then calls Advance.
// HandleReady does both, and HandleReadies repeats this until the node is idle. Messages from other
// nodes are built by hand:
//
//	app(from, term, previous index, previous term, commit, entries...)
//	entries(previous index, term of each entry...)
//	heartbeat(from, term, commit)
//
// To tell a node about a higher term and nothing else, the tests send it a MsgVoteResp with Reject
// set.

package stage2ac_test

import (
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/raft"
)

func TestIdleNodeHasNoReady(t *testing.T) {
	c := newCluster(t, asksOnly)
	n := c.StartEmpty(1, voters(1, 2, 3))
	if n.HasReady() {
		c.Broken("HasReady is false: the node has had no input yet", "true")
	}
	n.Tick()
	c.Logf("node 1: Tick")
	if n.HasReady() {
		c.Broken("HasReady is false: one tick is less than the election timeout", "true")
	}
	n.MustStep(app(2, 1, 0, 0, 1, entries(0, 1)...))
	n.HandleReadies()
	if n.HasReady() {
		c.Broken("HasReady is false: all Readies are done", "true")
	}
	idleAsLeader(n)
}

// idleAsLeader checks that a leader with nothing to send is idle too. It starts a new node 1 in n's
// cluster.
func idleAsLeader(n *node) {
	n.Cluster.T.Helper()
	p := n.Cluster.StartEmpty(1, voters(1))
	p.WinElection()
	p.HandleReadies()
	if p.HasReady() {
		n.Cluster.Broken("HasReady is false: a leader without followers has nothing to do once its no-op is applied",
			"true")
	}
}

// With AsyncStorage, a leader can be idle while it is writing.
func TestWritingLeaderIsIdle(t *testing.T) {
	c := newCluster(t, asksOnly)
	n := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.AsyncStorage = true }).WinElection(2, 3)
	n.HandleReadies()
	if n.HasReady() {
		c.Broken("HasReady is false: the leader is waiting for its disk and followers", "true")
	}
}

// A single effect of any kind produces a Ready.
func TestHasReadyReportsEachEffect(t *testing.T) {
	c := newCluster(t, asksOnly)
	// due fails the test unless the node has a Ready.
	due := func(n *node, what string) {
		t.Helper()
		if !n.HasReady() {
			if rd := n.TakeReady(); formatReady(&rd) == "nothing" {
				c.Rule = explain.NoRule // HasReady is right, but the node has left out the work
			}
			c.Broken("HasReady is true: "+what, "false")
		}
	}
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(raft.Message{Type: raft.MsgVote, From: 2, Term: 1})
	due(n, "a vote must be stored and sent")
	n.HandleReadies()
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1, 1)...))
	due(n, "entries must be stored")
	n.HandleReadies()
	n.MustStep(heartbeat(2, 1, 1))
	due(n, "an entry must be applied")
	n.HandleReadies()
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 1, Snapshot: snapshotAt(9, 1)})
	due(n, "a snapshot must be stored")
	n.HandleReadies()

	c.Logf("a new node 1, which follows node 2")
	n = c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(heartbeat(2, 1, 0))
	n.HandleReadies()
	n.MustPropose("x")
	due(n, "the proposal must be forwarded to the leader")

	c.Logf("a new node 1, which only learns of a higher term")
	n = c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(raft.Message{Type: raft.MsgVoteResp, From: 2, Term: 5, Reject: true})
	due(n, "only the term has changed, to 5")
	n.HandleReadies()

	c.Logf("a new node 1, the only voter and leader")
	n = c.StartEmpty(1, voters(1)).WinElection()
	n.HandleReadies()
	c.Logf("node 1: ReadIndex(7)")
	if err := n.ReadIndex(7); err != nil {
		c.Brokenf("a leader accepts the read", "%v", err)
	}
	due(n, "the only voter can serve the read immediately")
	n.HandleReadies()
	n.MustPropose("x")
	due(n, "an entry must be stored")

	c.Logf("a new node 1, the leader of three nodes, with all entries durable")
	n = c.StartEmpty(1, voters(1, 2, 3)).WinElection(2, 3)
	n.AckAll(2, 3)
	n.BroadcastCommit()
	c.Logf("node 1: BroadcastCommit")
	due(n, "appends with the commit index are due")
	n.HandleReadies()

	c.Logf("node 1: ReadIndex(8)")
	if err := n.ReadIndex(8); err != nil {
		c.Brokenf("a leader accepts the read", "%v", err)
	}
	due(n, "a heartbeat round must confirm its leadership")
	round := uint64(0) // heartbeats carry their round number in Context
	for _, m := range n.HandleReadies() {
		round = max(round, m.Context)
	}
	n.MustStep(raft.Message{Type: raft.MsgHeartbeatResp, From: 2, Term: n.Term(), Context: round})
	due(n, "a quorum has responded, so the read can be served")
	n.HandleReadies()
	if len(n.Reads) != 1 || n.Reads[0].RequestID != 8 {
		c.Brokenf("the response to read 8", "%+v", n.Reads)
	}

	c.Logf("node 1: ticks without responses")
	for range 200 {
		n.Tick()
		if !n.IsLeader() {
			due(n, "it has stepped down because no quorum is responding")
			break
		}
		n.HandleReadies()
	}
	c.Steps = c.Steps[:0]
}

// snapshotAt returns a three-voter snapshot whose last entry has the given index and term.
func snapshotAt(index, term uint64) *raft.Snapshot {
	meta := raft.SnapshotMetadata{Index: index, Term: term, ConfState: voters(1, 2, 3)}
	return &raft.Snapshot{Data: []byte("state"), Metadata: meta}
}

func TestNoReadyBeforeAdvance(t *testing.T) {
	c := newCluster(t, asksOnly)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1)...))
	rd := n.TakeReady()
	n.MustStep(app(2, 1, 1, 1, 0, entries(1, 1)...))
	if n.HasReady() {
		c.Broken("HasReady is false until Advance", "true")
	}
	n.FinishReady(rd)
	if !n.HasReady() {
		c.Broken("HasReady is true: entry 2 arrived in the meantime", "false")
	}
}

func TestReadyReturnsEntriesOnce(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3))
	var got []raft.Entry
	last := uint64(0)
	for range 4 { // four appends with two entries each
		previousTerm := min(last, 1) // 0 while the log is empty
		n.MustStep(app(2, 1, last, previousTerm, 0, entries(last, 1, 1)...))
		last += 2
		got = append(got, n.HandleReady().Entries...)
	}
	for rd := range n.Readies {
		got = append(got, rd.Entries...)
	}
	want := entries(0, 1, 1, 1, 1, 1, 1, 1, 1)
	if !slices.EqualFunc(got, want, sameEntry) {
		c.Broken("together, the Readies store "+formatEntries(want), formatEntries(got))
	}
}

func sameEntry(a, b raft.Entry) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && string(a.Data) == string(b.Data)
}

func TestReadyBatchesProposals(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3)).WinElection(2, 3)
	n.AckAll(2, 3)
	for range 64 {
		n.MustPropose("x")
	}
	rd := n.HandleReady()
	if len(rd.Entries) != 64 {
		c.Brokenf("one Ready with the 64 entries proposed since the last one", "%d entries", len(rd.Entries))
	}
	appends := len(find(rd.Messages, raft.MsgApp)) + len(find(n.HandleReadies(), raft.MsgApp))
	if appends > 64*2 {
		c.Brokenf("at most one append per entry per follower", "%d appends", appends)
	}
}

func TestReadyReturnsMessagesOnce(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1)...))
	n.MustStep(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 1, Context: 5})
	got := n.HandleReadies()
	acks := find(got, raft.MsgAppResp)
	oneForEntry1 := len(acks) == 1 && acks[0].Index == 1
	if !oneForEntry1 || acks[0].Reject {
		c.Brokenf("one acknowledgement of entry 1", "%d acknowledgements among %d messages", len(acks), len(got))
	}
	if answers := find(got, raft.MsgHeartbeatResp); len(answers) != 1 || answers[0].Context != 5 {
		c.Brokenf("one response to the round 5 heartbeat", "%d responses", len(answers))
	}
	n.MustStep(app(2, 1, 1, 1, 0, entries(1, 1)...))
	got = n.HandleReadies()
	acks = find(got, raft.MsgAppResp)
	oneForEntry2 := len(acks) == 1 && acks[0].Index == 2
	if len(got) != 1 || !oneForEntry2 {
		c.Brokenf("one acknowledgement of entry 2, and no other message",
			"%d messages, %d acknowledgements", len(got), len(acks))
	}
}

// A leader's Ready can contain both immediate and deferred messages.
func TestReadyHoldsImmediateAndDeferredMessages(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3)).WinElection(2, 3)
	n.AckAll(2, 3)
	n.MustPropose("x")
	n.MustStep(raft.Message{Type: raft.MsgPreVote, From: 3, Term: n.Term()}) // node 3 is a term behind
	rd := n.HandleReady()
	if len(rd.Immediate())+len(rd.Deferred()) != len(rd.Messages) {
		c.Brokenf("Messages consists of Immediate and Deferred",
			"%d and %d of %d", len(rd.Immediate()), len(rd.Deferred()), len(rd.Messages))
	}
	all := append(rd.Messages, n.HandleReadies()...)
	answers := find(all, raft.MsgPreVoteResp)
	appends := find(all, raft.MsgApp)
	oneRejection := len(answers) == 1 && answers[0].Reject
	if !oneRejection || len(appends) != 2 {
		c.Brokenf("a pre-vote rejection for node 3, and one append for each of the two followers",
			"%d responses and %d appends", len(answers), len(appends))
	}
}

func TestReadyReturnsChangedHardState(t *testing.T) {
	c := newCluster(t, hardState)
	n := c.StartEmpty(1, voters(1, 2, 3))
	want := func(rd raft.Ready, h raft.HardState, why string) {
		t.Helper()
		if rd.HardState != h {
			c.Brokenf(why+": HardState "+formatHardState(h), "HardState %s", formatHardState(rd.HardState))
		}
	}
	n.MustStep(raft.Message{Type: raft.MsgVote, From: 2, Term: 1})
	want(n.HandleReady(), raft.HardState{Term: 1, Vote: 2}, "a new term and a vote")
	n.HandleReadies()
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1, 1)...))
	want(n.HandleReady(), raft.HardState{}, "it hasn't changed")
	n.MustStep(heartbeat(2, 1, 1))
	want(n.HandleReady(), raft.HardState{Term: 1, Vote: 2, Commit: 1}, "a commit index")
	n.MustStep(heartbeat(2, 1, 1))
	want(n.HandleReady(), raft.HardState{}, "it hasn't changed")
	n.MustStep(raft.Message{Type: raft.MsgVoteResp, From: 3, Term: 4, Reject: true})
	want(n.HandleReady(), raft.HardState{Term: 4, Commit: 1}, "a new term without a vote")

	c.Rule = restart
	c.Logf("node 1 restarts")
	n = c.Start(1, n.Disk)
	if n.HasReady() {
		want(n.HandleReady(), raft.HardState{}, "it equals the durable one")
	}
}

func formatHardState(h raft.HardState) string {
	if h.IsEmpty() {
		return "empty"
	}
	rd := raft.Ready{HardState: h}
	return formatReady(&rd)
}

func TestMustSync(t *testing.T) {
	c := newCluster(t, mustSync)
	n := c.StartEmpty(1, voters(1, 2, 3))
	// want handles the next Ready and checks its MustSync.
	want := func(sync bool, why string) {
		t.Helper()
		if rd := n.HandleReady(); rd.MustSync != sync {
			if sync && rd.HardState.IsEmpty() && len(rd.Entries) == 0 && rd.Snapshot == nil {
				c.Rule = once // the Ready is missing what must be synced
			}
			c.Brokenf(why, "MustSync is %v", rd.MustSync)
		}
		n.HandleReadies()
	}
	n.MustStep(raft.Message{Type: raft.MsgVoteResp, From: 3, Term: 2, Reject: true})
	want(true, "MustSync is true: if it forgot the term, the node could vote in it again")
	n.MustStep(raft.Message{Type: raft.MsgVote, From: 2, Term: 2})
	want(true, "MustSync is true: if it forgot its vote, the node could vote again")
	n.MustStep(app(2, 2, 0, 0, 0, entries(0, 2, 2)...))
	want(true, "MustSync is true: entries are being acknowledged")
	n.MustStep(heartbeat(2, 2, 1))
	want(false, "MustSync is false: the next heartbeat restores a lost commit index")
	n.MustStep(raft.Message{Type: raft.MsgHeartbeat, From: 2, Term: 2, Commit: 1, Context: 9})
	want(false, "MustSync is false: there is only a response to send")
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 2, Snapshot: snapshotAt(9, 2)})
	want(true, "MustSync is true: a snapshot is being acknowledged")
}

func TestReadyReturnsChangedSoftState(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3))
	// want handles the next Ready and checks its SoftState. nil means there should be none.
	want := func(soft *raft.SoftState, why string) {
		t.Helper()
		rd := n.HandleReady()
		switch {
		case soft == nil && rd.SoftState != nil:
			c.Brokenf("no SoftState: "+why, "%v with leader %d", rd.SoftState.State, rd.SoftState.Lead)
		case soft != nil && (rd.SoftState == nil || *rd.SoftState != *soft):
			c.Brokenf("a SoftState: "+why, "%+v", rd.SoftState)
		}
	}
	n.MustStep(heartbeat(2, 1, 0))
	want(&raft.SoftState{Lead: 2}, "node 2 is the leader")
	n.MustStep(heartbeat(2, 1, 0))
	want(nil, "it hasn't changed")
	n.MustStep(heartbeat(3, 2, 0))
	want(&raft.SoftState{Lead: 3}, "node 3 is the leader in a higher term")
	n.MustStep(raft.Message{Type: raft.MsgVoteResp, From: 2, Term: 7, Reject: true})
	want(&raft.SoftState{}, "the leader of term 7 is unknown")
}

// Before its next Ready, the node receives a snapshot at index 9 and an append with entries 10 and
// 11 and commit index 10.
func TestReadyReturnsSnapshotOnce(t *testing.T) {
	c := newCluster(t, once)
	n := c.Start(1, logOf(voters(1, 2, 3), 1, 1))
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 2, Snapshot: snapshotAt(9, 2)})
	n.MustStep(app(2, 2, 9, 2, 10, entries(9, 2, 2)...))
	rd := n.TakeReady()
	if rd.Snapshot == nil || rd.Snapshot.Metadata.Index != 9 || string(rd.Snapshot.Data) != "state" {
		c.Brokenf("a Ready with the snapshot at 9", "%+v", rd.Snapshot)
	}
	if len(rd.CommittedEntries) != 0 {
		c.Rule = inOrder
		c.Broken("no entries to apply before the snapshot is installed", formatEntries(rd.CommittedEntries))
	}
	n.FinishReady(rd)
	for rd := range n.Readies {
		if rd.Snapshot != nil {
			c.Brokenf("no other Ready contains the snapshot", "a snapshot at %d", rd.Snapshot.Metadata.Index)
		}
	}
	if st := n.Status(); st.Applied != 10 || st.LastIndex != 11 {
		c.Rule = durable
		c.Citing(explain.NoRule).Brokenf("applied index 10: the snapshot at 9 and entry 10; the log ends at 11",
			"applied %d, last %d", st.Applied, st.LastIndex)
	}
	if got := n.Applied; len(got) != 1 || got[0].Index != 10 {
		c.Rule = inOrder
		c.Broken("entry 10 applied after the snapshot", formatEntries(got))
	}
}

// A newer snapshot arrives while the previous one is being written.
func TestNewerSnapshotReplacesPendingOne(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 2, Snapshot: snapshotAt(5, 2)})
	rd := n.TakeReady()
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 2, Snapshot: snapshotAt(9, 2)})
	n.FinishReady(rd)
	if !n.HasReady() {
		c.Broken("HasReady is true: no Ready has returned the snapshot at 9", "false")
	}
	n.HandleReadies()
	if n.Installed == nil || n.Installed.Metadata.Index != 9 || n.Status().Applied != 9 {
		c.Brokenf("the node installs the snapshot at 9", "installed %+v, applied %d", n.Installed, n.Status().Applied)
	}
}

func TestReadyReturnsReadStatesOnce(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1)).WinElection()
	n.HandleReadies()
	for id := range uint64(3) {
		c.Logf("node 1: ReadIndex(%d)", id+1)
		if err := n.ReadIndex(id + 1); err != nil {
			c.Brokenf("a leader accepts the read", "%v", err)
		}
	}
	n.HandleReadies()
	n.MustPropose("x")
	n.HandleReadies()
	seen := map[uint64]int{}
	for _, r := range n.Reads {
		seen[r.RequestID]++
	}
	if len(n.Reads) != 3 || len(seen) != 3 {
		c.Brokenf("three ReadStates, one per request", "%+v", n.Reads)
	}
}

func TestReadiesAreNumbered(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3))
	for want := uint64(1); want <= 3; want++ {
		previous := want - 1
		previousTerm := min(previous, 1) // 0 while the log is empty
		n.MustStep(app(2, 1, previous, previousTerm, 0, entries(previous, 1)...))
		if rd := n.HandleReady(); rd.Number != want {
			c.Brokenf("Readies are numbered from 1", "Ready %d has Number %d", want, rd.Number)
		}
		n.HandleReadies()
		n.Cluster.Steps = n.Cluster.Steps[:0]
	}
}
