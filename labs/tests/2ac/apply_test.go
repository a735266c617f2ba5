// Applying entries, restarts, and Storage errors.
//
// TakeReady only calls Ready. FinishReady writes and applies that Ready, then calls Advance.
// HandleReadies does both until the node is idle. logOf(conf, terms...) is a disk whose log has
// entries with the given terms. Messages from other nodes are built by hand:
//
//	app(from, term, previous index, previous term, commit, entries...)
//	entries(previous index, term of each entry...)
//	heartbeat(from, term, commit)

package stage2ac_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"tinykv/internal/explain"
	"tinykv/labs/tests/raftharness"
	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// inSequence checks that the node has applied the entries in [from, to], in order and once each.
func inSequence(n *node, from, to uint64) {
	n.Cluster.T.Helper()
	want := fmt.Sprintf("entries %d to %d are applied in order, once each", from, to)
	if uint64(len(n.Applied)) != to+1-from {
		n.Cluster.Brokenf(want, "%d entries: %s", len(n.Applied), formatEntries(n.Applied))
	}
	for i, e := range n.Applied {
		if e.Index != from+uint64(i) {
			n.Cluster.Broken(want, formatEntries(n.Applied))
		}
	}
}

func TestCommittedEntriesAreAppliedInOrder(t *testing.T) {
	c := newCluster(t, inOrder)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 1, entries(0, 1, 1, 1)...))
	n.HandleReadies()
	inSequence(n, 1, 1)
	n.MustStep(heartbeat(2, 1, 3))
	n.HandleReadies()
	inSequence(n, 1, 3)
	n.MustStep(heartbeat(2, 1, 3))
	n.MustStep(app(2, 1, 3, 1, 5, entries(3, 1, 1, 1)...))
	n.HandleReadies()
	inSequence(n, 1, 5)
}

// Part of the log is in Storage, and the rest is in memory.
func TestApplyAcrossStorageAndMemory(t *testing.T) {
	c := newCluster(t, inOrder)
	n := c.Start(1, logOf(voters(1, 2, 3), 1, 1, 1))
	n.MustStep(app(2, 1, 3, 1, 6, entries(3, 1, 1, 1)...))
	n.HandleReadies()
	inSequence(n, 1, 6)
}

// Ten entries are committed at once. Together they exceed MaxApplyBytes, and one of them exceeds it
// on its own.
func TestApplyIsBatched(t *testing.T) {
	c := newCluster(t, inOrder)
	n := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.MaxApplyBytes = 100 })
	list := entries(0, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1)
	for i := range list {
		list[i].Data = make([]byte, 24)
	}
	list[4].Data = make([]byte, 300)
	n.MustStep(app(2, 1, 0, 0, 10, list...))
	for rd := range n.Readies {
		bytes := 0
		for _, e := range rd.CommittedEntries {
			bytes += len(e.Data)
		}
		if len(rd.CommittedEntries) > 1 && bytes > 100 {
			c.Brokenf("at most MaxApplyBytes = 100 bytes to apply in one Ready, or a single entry",
				"%d entries with %d bytes", len(rd.CommittedEntries), bytes)
		}
	}
	inSequence(n, 1, 10)
}

// An application pauses applying entries while it installs a large snapshot. Elections and
// replication continue.
func TestPausedNodeAppliesNothing(t *testing.T) {
	c := newCluster(t, inOrder)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.PauseApply(true)
	c.Logf("node 1: PauseApply(true)")
	n.MustStep(app(2, 1, 0, 0, 2, entries(0, 1, 1)...))
	n.HandleReadies()
	if len(n.Applied) > 0 {
		c.Broken("no entries to apply while paused", formatEntries(n.Applied))
	}
	n.PauseApply(false)
	c.Logf("node 1: PauseApply(false)")
	n.HandleReadies()
	inSequence(n, 1, 2)
}

// MaxUncommittedBytes limits only the entries that this leader has appended, so committing an
// earlier leader's entries doesn't make room for proposals.
func TestOnlyOwnEntriesMakeRoomForProposals(t *testing.T) {
	c := newCluster(t, inOrder)
	n := c.Start(1, logOf(voters(1, 2, 3)), func(cfg *raft.Config) { cfg.MaxUncommittedBytes = 300 })
	large := string(make([]byte, 100))
	list := entries(0, 1, 1, 1)
	for i := range list {
		list[i].Data = []byte(large)
	}
	n.MustStep(app(2, 1, 0, 0, 0, list...))
	n.HandleReadies()
	n.WinElection(2, 3)
	c.Logf("node 1 is the leader with MaxUncommittedBytes 300; its log has three 100-byte entries from term 1")
	n.MustPropose(large)
	n.MustPropose(large)
	n.HandleReadies()
	// Commit the three old entries and the leader's empty entry 4, but not the two proposals.
	n.MustStep(raft.Message{Type: raft.MsgAppResp, From: 2, Term: n.Term(), Index: 4})
	n.HandleReadies()
	inSequence(n, 1, 4)
	if err := n.Propose([]byte(large)); !errors.Is(err, raft.ErrProposalDropped) {
		c.Brokenf("a dropped proposal: entries 5 and 6 (200 bytes) aren't committed", "%v", err)
	}
	n.AckAll(2)
	inSequence(n, 1, 6)
	if err := n.Propose(make([]byte, 400)); err != nil {
		c.Brokenf("an accepted proposal: nothing is uncommitted, and a single entry may exceed the limit", "%v", err)
	}
}

// The leader leaves a joint configuration automatically (AutoLeave).
func TestAppliedJointConfigurationIsLeft(t *testing.T) {
	conf := voters(1, 2, 3)
	c := raftharness.Bootstrap(t, continues, conf)
	n := c.Elect(1)
	change := raft.ConfChange{Transition: raft.ConfChangeJointImplicit,
		Changes: []raft.ConfChangeSingle{{Type: raft.ConfChangeAddLearner, NodeID: 3}}}
	n.Must("ProposeConfChange(joint, node 3 becomes a learner)", n.ProposeConfChange(change))
	c.Run()
	if got := n.Status().ConfState; len(got.VotersOutgoing) > 0 || len(got.Voters) != 2 {
		c.Broken("voters 1 and 2, without a tick: the leader leaves the joint configuration once it has applied it",
			rafttest.FormatConf(got))
	}
}

// A node that has yet to apply a committed change doesn't know who may vote, so it can't campaign.
// If it receives MsgTimeoutNow in that state, it must campaign as soon as it has applied the
// change.
func TestTransferTargetCampaignsAfterApplying(t *testing.T) {
	c := newCluster(t, continues)
	n := c.StartEmpty(1, voters(1, 2, 3))
	change := raft.ConfChange{Changes: []raft.ConfChangeSingle{{Type: raft.ConfChangeAddLearner, NodeID: 4}}}
	entry := raft.Entry{Term: 1, Index: 1, Type: raft.EntryConfChange, Data: change.Encode()}
	n.MustStep(app(2, 1, 0, 0, 1, entry))
	n.MustStep(raft.Message{Type: raft.MsgTimeoutNow, From: 2, Term: 1})
	n.HandleReadies()
	n.MustBe(raft.StateCandidate, 2)
}

// MaxUncommittedBytes limits uncommitted entries; committed ones no longer count.
func TestAppliedEntriesMakeRoomForProposals(t *testing.T) {
	c := newCluster(t, explain.NoRule)
	n := c.StartEmpty(1, voters(1), func(cfg *raft.Config) { cfg.MaxUncommittedBytes = 200 }).WinElection()
	n.HandleReadies()
	for round := range 5 {
		accepted := 0
		for range 20 {
			if err := n.Propose(make([]byte, 34)); err == nil {
				accepted++
			}
		}
		c.Logf("node 1: 20 proposals of 34 bytes with MaxUncommittedBytes 200; %d are accepted", accepted)
		if accepted == 20 || accepted == 0 {
			c.Brokenf(
				"some proposals are accepted and some dropped in each round, because committed entries no longer count",
				"%d of 20 in round %d", accepted, round+1)
		}
		n.HandleReadies()
	}
}

// The log has six entries: the leader's empty entry and five proposals. The node restarts twice,
// first with Config.Applied 4 and then with 6.
func TestRestartResumesFromAppliedIndex(t *testing.T) {
	c := newCluster(t, restart)
	n := c.StartEmpty(1, voters(1)).WinElection()
	for range 5 {
		n.MustPropose("x")
	}
	n.HandleReadies()
	want := n.HardState()
	p := c.Start(1, n.Disk, func(cfg *raft.Config) { cfg.Applied = 4 })
	hard := p.HardState()
	sameTermAndVote := hard.Term == want.Term && hard.Vote == want.Vote
	if !sameTermAndVote || p.LastIndex() != 6 {
		c.Brokenf(fmt.Sprintf("term %d, vote %d, log up to 6", want.Term, want.Vote),
			"%+v, log up to %d", hard, p.LastIndex())
	}
	if got := p.Status(); got.Applied != 4 || got.SoftState != (raft.SoftState{}) {
		c.Brokenf("a follower that has applied entry 4", "%+v, applied %d", got.SoftState, got.Applied)
	}
	for rd := range p.Readies {
		if len(rd.Entries) > 0 {
			c.Broken("no entries to store: they are already durable", formatEntries(rd.Entries))
		}
	}
	inSequence(p, 5, 6)

	upToDate := c.Start(1, n.Disk, func(cfg *raft.Config) { cfg.Applied = 6 })
	if upToDate.HasReady() {
		c.Broken("no Ready: all entries are applied", "HasReady is true")
	}
}

func TestRestartResumesFromSnapshot(t *testing.T) {
	c := newCluster(t, restart)
	disk := logOf(voters(1, 2, 3), 1, 1, 1, 1)
	if err := errors.Join(disk.CreateSnapshot(3, voters(1, 2, 3), nil), disk.Compact(3)); err != nil {
		t.Fatal(err)
	}
	disk.SetHardState(raft.HardState{Term: 1, Commit: 4})
	n := c.Start(1, disk) // Applied 0 means the snapshot's index
	if got := n.Status().Applied; got != 3 {
		c.Brokenf("applied index 3, from the snapshot", "%d", got)
	}
	n.HandleReadies()
	inSequence(n, 4, 4)
}

// A node can start from any state that a crash may leave behind, provided writes aren't reordered.
func TestRestartFromTornWrites(t *testing.T) {
	for _, tt := range []struct {
		name         string
		hard         raft.HardState // on disk, alongside a log with entries 1/1 and 2/2
		applied      uint64         // Config.Applied
		term, commit uint64         // expected after the restart
	}{
		{
			name: "the commit index wasn't synced, and the application is ahead of it",
			hard: raft.HardState{Term: 2, Commit: 1}, applied: 2,
			term: 2, commit: 2,
		},
		{name: "the commit index was lost", hard: raft.HardState{Term: 2}, term: 2},
		{name: "the hard state for the last entries was lost", hard: raft.HardState{Term: 1, Vote: 3}, term: 2},
	} {
		c := newCluster(t, restart)
		c.Logf("%s", tt.name)
		disk := logOf(voters(1, 2, 3), 1, 2)
		disk.SetHardState(tt.hard)
		n := c.Start(1, disk, func(cfg *raft.Config) { cfg.Applied = tt.applied })
		if n.Term() != tt.term || n.HardState().Commit != tt.commit || n.Status().Applied != tt.applied {
			c.Brokenf(fmt.Sprintf("term %d, commit %d, applied %d", tt.term, tt.commit, tt.applied),
				"term %d, commit %d, applied %d", n.Term(), n.HardState().Commit, n.Status().Applied)
		}
		n.HandleReadies()
		if len(n.Applied) != 0 {
			c.Broken("no entries to apply", formatEntries(n.Applied))
		}
		n.MustStep(heartbeat(2, 2, 2))
		n.HandleReadies()
		if want := int(2 - tt.applied); len(n.Applied) != want {
			c.Brokenf(fmt.Sprintf("%d entries to apply after a heartbeat with commit index 2", want),
				"%s", formatEntries(n.Applied))
		}
	}
}

func TestInvalidStatesAreRejected(t *testing.T) {
	for _, tt := range []struct {
		name    string
		hard    raft.HardState
		applied uint64
	}{
		{name: "commit index past the log's end", hard: raft.HardState{Term: 2, Commit: 9}},
		{name: "applied index past the log's end", hard: raft.HardState{Term: 2, Commit: 1}, applied: 3},
	} {
		c := newCluster(t, explain.NoRule)
		disk := logOf(voters(1, 2, 3), 1, 2)
		disk.SetHardState(tt.hard)
		c.Logf("NewRawNode: the log ends at 2, %+v, Applied %d", tt.hard, tt.applied)
		_, err := raft.NewRawNode(raft.Config{
			ID:      1,
			Storage: disk,
			Applied: tt.applied,
			Rand:    rand.New(rand.NewPCG(1, 1)),
		})
		if !errors.Is(err, raft.ErrBadConfig) {
			c.Brokenf("raft.ErrBadConfig: "+tt.name, "%v", err)
		}
	}
}

// failingStorage is a Storage in which one method fails.
type failingStorage struct {
	raft.Storage
	at  string // the name of the failing method
	err error
}

// fails returns the error for the named method, or nil.
func fails(s *failingStorage, at string) error {
	if s.at == at {
		return s.err
	}
	return nil
}

func (s *failingStorage) Entries(lo, hi, max uint64) ([]raft.Entry, error) {
	if err := fails(s, "Entries"); err != nil {
		return nil, err
	}
	return s.Storage.Entries(lo, hi, max)
}

func (s *failingStorage) Term(index uint64) (uint64, error) {
	if err := fails(s, "Term"); err != nil {
		return 0, err
	}
	return s.Storage.Term(index)
}

func (s *failingStorage) FirstIndex() (uint64, error) {
	if err := fails(s, "FirstIndex"); err != nil {
		return 0, err
	}
	return s.Storage.FirstIndex()
}

func (s *failingStorage) LastIndex() (uint64, error) {
	if err := fails(s, "LastIndex"); err != nil {
		return 0, err
	}
	return s.Storage.LastIndex()
}

func TestStorageErrorsAreReturned(t *testing.T) {
	c := newCluster(t, storageErrors)
	fire := errors.New("disk failure")
	storage := &failingStorage{Storage: logOf(voters(1, 2, 3), 1, 1, 1), err: fire}
	cfg := raft.Config{ID: 1, Storage: storage, Rand: rand.New(rand.NewPCG(1, 1))}
	for _, at := range []string{"FirstIndex", "LastIndex", "Term"} {
		storage.at = at
		if _, err := raft.NewRawNode(cfg); !errors.Is(err, fire) {
			c.Logf("NewRawNode, while Storage.%s fails", at)
			c.Brokenf("its error, wrapped", "%v", err)
		}
	}

	// An append commits entries 1 and 2, so Ready must read them from Storage.
	storage.at = ""
	n := c.Start(1, storage.Storage.(*raft.MemoryStorage), func(cfg *raft.Config) { cfg.Storage = storage })
	n.MustStep(app(2, 1, 3, 1, 2))
	storage.at = "Entries"
	for range 2 {
		rd, err := n.Ready()
		c.Logf("node 1: Ready, while Storage.Entries fails: %v", err)
		isEmpty := rd.Number == 0 && len(rd.Messages) == 0
		if !errors.Is(err, fire) || !isEmpty {
			c.Brokenf("an empty Ready and the error, wrapped: nothing was taken, so Ready may be called again",
				"%s, error %v", formatReady(&rd), err)
		}
	}
	storage.at = ""
	acks := find(n.HandleReadies(), raft.MsgAppResp)
	if len(acks) != 1 {
		c.Brokenf("the one pending response, once Storage works again", "%d responses", len(acks))
	}
	inSequence(n, 1, 2)
}

// Ready also reads the entries that a leader sends.
func TestUnreadableEntriesAreSentLater(t *testing.T) {
	c := newCluster(t, storageErrors)
	disk := logOf(voters(1, 2, 3), 1, 1, 1)
	storage := &failingStorage{Storage: disk, err: errors.New("disk failure")}
	n := c.Start(1, disk, func(cfg *raft.Config) { cfg.Storage = storage })
	n.WinElection(2, 3)
	n.HandleReadies()
	// Node 2 rejects the append after entry 3, so the leader must send older entries.
	n.MustStep(raft.Message{
		Type:    raft.MsgAppResp,
		From:    2,
		Term:    n.Term(),
		Reject:  true,
		Index:   3,
		Hint:    1,
		LogTerm: 1,
	})
	storage.at = "Entries"
	rd, err := n.Ready()
	c.Logf("node 1: Ready, while Storage.Entries fails: %v", err)
	if !errors.Is(err, storage.err) || rd.Number != 0 {
		c.Brokenf("an empty Ready and the error, wrapped: node 2 is missing entry 3",
			"%s, error %v", formatReady(&rd), err)
	}
	storage.at = ""
	if appends := find(n.HandleReadies(), raft.MsgApp); len(appends) != 1 || appends[0].Index > 2 {
		c.Brokenf("an append with entry 3 for node 2, once Storage works again", "%d appends", len(appends))
	}
}

// rules maps each invariant checked by the simulator in package rafttest to the handout rule that a
// failure cites. The key "" stands for all other safety invariants.
var rules = map[string]string{
	"persist-before-send": promises.Headline(),
	"apply-order":         inOrder.Headline(),
	"durable-quorum":      durable.Headline(),
	"restart":             restart.Headline(),
	"one-answer":          once.Headline(),
	"":                    together.Headline(),
}

func TestClusterSurvivesCrashes(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     40,
		Rules:     rules,
		MustCover: []string{"crash", "writes lost in a crash", "log truncated"},
	})
}

func TestClusterSurvivesQuickRestarts(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     30,
		Rules:     rules,
		MustCover: []string{"crash"},
		Options:   rafttest.Options{Bias: rafttest.BiasRestarts},
	})
}

// With AsyncStorage, Advance only accepts a Ready, and Persisted reports that it is durable.
func TestAsyncStorage(t *testing.T) {
	c := newCluster(t, durable)
	n := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.AsyncStorage = true })
	// take accepts the next Ready and leaves its write pending.
	take := func() raft.Ready {
		rd := n.TakeReady()
		if len(rd.CommittedEntries) > 0 {
			c.Brokenf("no entries to apply: their last write isn't durable yet",
				"%s", formatEntries(rd.CommittedEntries))
		}
		n.Advance()
		return rd
	}

	// The entry at index 1 is written three times: with term 2, with term 3, and with term 2 again.
	// Then it is committed. The first write has the right entry, but the second will overwrite it
	// on disk, so the entry must not count as durable when the first write completes.
	n.MustStep(app(2, 2, 0, 0, 0, entries(0, 2)...))
	first := take()
	n.MustStep(app(3, 3, 0, 0, 0, entries(0, 3)...))
	take()
	n.MustStep(app(2, 4, 0, 0, 1, entries(0, 2, 4)...))
	take()
	c.Logf("node 1: Persisted(%d): the first write is durable", first.Number)
	n.Persisted(first.Number)
	for readies := 0; n.HasReady(); readies++ {
		if readies == raftharness.MaxReadies {
			c.Broken("no more Readies while the other writes are pending", "HasReady stays true")
		}
		take()
	}

	checkWritesEndTogether(t)
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: []string{"crash", "log truncated"},
		Options:   rafttest.Options{Config: raft.Config{AsyncStorage: true}},
	})
}

// checkWritesEndTogether checks that a single Persisted call covering the writes for two terms
// makes the later term durable. A message from a durable term may be sent immediately, but a
// correct node may also defer it, so the test can't expect a fixed number of such messages.
// Instead, it compares the node with another one that gets one call per write.
func checkWritesEndTogether(t *testing.T) {
	c := newCluster(t, promises)
	// immediate makes a new follower enter terms 2 and 3, in two writes, and reports those writes
	// as durable. The follower then forwards a proposal. The result is the number of messages that
	// may be sent immediately.
	immediate := func(id uint64, oneCall bool) int {
		n := c.StartEmpty(id, voters(1, 2, 3), func(cfg *raft.Config) { cfg.AsyncStorage = true })
		var numbers []uint64
		for _, term := range []uint64{2, 3} {
			n.MustStep(heartbeat(3, term, 0))
			numbers = append(numbers, n.TakeReady().Number)
			n.Advance()
		}
		if oneCall {
			numbers = numbers[1:]
		}
		for _, number := range numbers {
			c.Logf("node %d: Persisted(%d)", id, number)
			n.Persisted(number)
		}
		n.MustPropose("x")
		rd := n.TakeReady()
		return len(rd.Immediate())
	}
	const callForEachWrite, oneCallForBoth = false, true
	want := immediate(1, callForEachWrite)
	got := immediate(2, oneCallForBoth)
	c.Citing(explain.NoRule).Check(got == want,
		fmt.Sprintf("term 3 is durable on both nodes, so both have %d in Immediate", want),
		"node 2 has %d", got)
}

// A second Ready is taken while the snapshot from the first is being written.
func TestAsyncStorageWritesSnapshotOnce(t *testing.T) {
	c := newCluster(t, once)
	n := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.AsyncStorage = true })
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 2, Snapshot: snapshotAt(9, 2)})
	first := n.TakeReady()
	n.Advance()
	n.MustStep(app(2, 2, 9, 2, 10, entries(9, 2)...))
	second := n.TakeReady()
	n.Advance()
	if first.Snapshot == nil || second.Snapshot != nil {
		c.Brokenf("the snapshot is in the first Ready but not the second",
			"in the first: %t, in the second: %t", first.Snapshot != nil, second.Snapshot != nil)
	}
	n.WriteReady(first)
	n.WriteReady(second)
	n.Persisted(second.Number)
	c.Logf("node 1: Persisted(%d): both writes are durable", second.Number)
	c.Rule = durable
	if got := n.Status().Applied; got != 9 {
		c.Brokenf("entry 9 counts as applied, because the snapshot is durable", "applied up to %d", got)
	}
	if rd := n.TakeReady(); len(rd.CommittedEntries) != 1 || rd.CommittedEntries[0].Index != 10 {
		c.Broken("entry 10 to apply, because its write is durable, too", formatEntries(rd.CommittedEntries))
	}
}

// Two appends each carry one entry and commit it. Each entry is in its own Ready, and only the
// first write is reported as durable.
func TestAsyncStorageAppliesOnlyPersistedEntries(t *testing.T) {
	c := newCluster(t, durable)
	n := c.StartEmpty(1, voters(1, 2, 3), func(cfg *raft.Config) { cfg.AsyncStorage = true })
	var numbers []uint64
	for i := range uint64(2) {
		previousTerm := i // 0 for the empty log, then 1
		n.MustStep(app(2, 1, i, previousTerm, i+1, entries(i, 1)...))
		rd := n.TakeReady()
		c.Check(len(rd.CommittedEntries) == 0,
			"no entries to apply: with AsyncStorage, only Persisted reports a durable write",
			"%s", formatEntries(rd.CommittedEntries))
		n.WriteReady(rd)
		n.Advance()
		numbers = append(numbers, rd.Number)
	}
	c.Logf("node 1: Persisted(%d): only the first write is durable", numbers[0])
	n.Persisted(numbers[0])
	got := n.TakeReady().CommittedEntries
	c.Check(len(got) == 1, "entry 1/1 to apply, but not 2/1 yet", "%s", formatEntries(got))
}

func TestSnapshotBeforeAdvanceIsNotAppliedYet(t *testing.T) {
	c := newCluster(t, durable)
	n := c.StartEmpty(1, voters(1, 2, 3))
	n.MustStep(app(2, 1, 0, 0, 0, entries(0, 1)...))
	rd := n.TakeReady()
	n.MustStep(raft.Message{Type: raft.MsgSnap, From: 2, Term: 1, Snapshot: snapshotAt(9, 1)})
	n.FinishReady(rd)
	if got := n.Status().Applied; got != 0 {
		c.Brokenf("nothing counts as applied, because no Ready has returned the snapshot", "applied up to %d", got)
	}
}
