// Receiving: which snapshots a store refuses, which of several it accepts, and the write that
// accepts one.
//
// Many tests fabricate a snapshot with newHeader(c, index, term). Index 50 is far beyond the end of
// the logs, and 6 is the term of the first elected leader. Peer 13 is region 1's peer on store 3.

package stage2cc_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// storeState is the part of a store's state that a refused snapshot must not change.
type storeState struct {
	log     raftlog.State
	pairs   string
	applied raftlog.Position
	region  region.Region
	term    uint64
}

func stateOf(s *storetest.Store) storeState {
	v := s.View()
	state := s.LogState()
	state.Hard.Commit = 0 // the commit index is not compared
	return storeState{log: state, pairs: s.Pairs(), applied: s.Applied(), region: v.Region, term: v.Term}
}

func (s storeState) String() string {
	return fmt.Sprintf("term %d, vote %d, entries after %s up to %s, applied %s, epoch %v, peers %v\n%s",
		s.term, s.log.Hard.Vote, storetest.FormatPosition(s.log.Truncated), storetest.FormatPosition(s.log.Last),
		storetest.FormatPosition(s.applied), s.region.Epoch, s.region.Peers, s.pairs)
}

// formatRefusals formats a store's refusal counts by reason.
func formatRefusals(s *storetest.Store) string {
	counts := map[string]uint64{} // fmt prints maps sorted by key
	for reason, count := range s.Core.Stats().Refused {
		if count > 0 {
			counts[replica.Reason(reason).String()] = count
		}
	}
	return fmt.Sprint("refusals by reason: ", counts)
}

// refusals returns how many messages and snapshots a store has refused for the given reason.
func refusals(s *storetest.Store, reason replica.Reason) uint64 {
	return s.Core.Stats().Refused[reason]
}

// A snapshot is refused if it is for another peer, is from an older epoch, or has an inconsistent
// header. The store counts the refusal, deletes the snapshot file, and changes nothing else.
func TestWrongSnapshotsAreRefused(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(h *snapshot.Header)
		reason replica.Reason
	}{
		{"from another cluster", func(h *snapshot.Header) { h.ClusterID++ }, replica.OtherCluster},
		{"for another store", func(h *snapshot.Header) { h.To.StoreID = 2 }, replica.OtherStore},
		{"for a former peer of this store", func(h *snapshot.Header) { h.To.ID = 3 }, replica.StalePeer},
		{"for a later peer, without a later epoch", func(h *snapshot.Header) { h.To.ID = 90 }, replica.StalePeer},
		{"with an earlier Version", func(h *snapshot.Header) { h.Region.Epoch.Version = 0 }, replica.StaleEpoch},
		{"with an earlier ConfVer", func(h *snapshot.Header) { h.Region.Epoch.ConfVer = 0 }, replica.StaleEpoch},
		{"with an earlier Version and a self-contradictory header", func(h *snapshot.Header) {
			h.Region.Epoch.Version = 0
			h.Region.Peers = h.Region.Peers[:2]
		}, replica.StaleEpoch},
		{"that describes another region", func(h *snapshot.Header) { h.Region.ID = 9 }, replica.BadSnapshot},
		{"of a region that excludes the receiver", func(h *snapshot.Header) {
			h.Region.Peers = h.Region.Peers[:2]
		}, replica.BadSnapshot},
		{"with a voter that isn't one of the region's peers", func(h *snapshot.Header) {
			h.ConfState.Voters = []uint64{11, 12, 13, 14}
		}, replica.BadSnapshot},
		{"with an empty range", func(h *snapshot.Header) {
			h.Region.Range = region.Range{Start: []byte("b"), End: []byte("a")}
		}, replica.BadSnapshot},
		{"at position 0/0", func(h *snapshot.Header) { h.Position = raftlog.Position{} }, replica.BadMessage},
		{"at a position with a later term than the sender's", func(h *snapshot.Header) { h.Position.Term = h.Term + 1 },
			replica.BadMessage},
		{"without voters", func(h *snapshot.Header) { h.ConfState.Voters = nil }, replica.BadMessage},
	} {
		c := newCluster(t, wrongSnapshotIsRefused, storetest.Options{})
		leader, s := c.Elect(1), c.Store(3)
		leader.MustPut("a", "1")
		c.Tick(2)
		c.Isolate(s)
		before := stateOf(s)
		refused := refusals(s, tt.reason)

		h := newHeader(c, 50, 6)
		h.Region.Peers = slices.Clone(h.Region.Peers)
		h.ConfState.Voters = slices.Clone(h.ConfState.Voters)
		tt.change(&h)
		c.Logf("store 3 receives a snapshot %s", tt.name)
		discards := 0
		previousHook := c.Before
		c.Before = func(o *storetest.Store, e store.Effect) {
			if _, ok := e.(store.Discard); ok {
				discards++
			}
			previousHook(o, e)
		}
		s.ReceiveSnapshot(h, storetest.PutBatch("a", "wrong"))
		c.Run()

		if got := stateOf(s); !reflect.DeepEqual(got, before) {
			c.Fail(fmt.Sprintf("store 3 ignores a snapshot %s and keeps its state:\n%+v", tt.name, before), "%+v", got)
		}
		c.Citing(explain.NoRule).Check(refusals(s, tt.reason) == refused+1,
			fmt.Sprintf("store 3 counts one more refusal with reason %v", tt.reason),
			"%s", formatRefusals(s))
		c.Check(len(jobs[store.Install](s)) == 0, "store 3 installs nothing",
			"%d installations", len(jobs[store.Install](s)))

		// Store 3 still works.
		c.Heal()
		leader.MustPut("a", "2")
		c.Tick(2)
		c.Citing(explain.NoRule).Check(discards == 1,
			"the store deletes the file once, and the peer doesn't delete it too",
			"%d times", discards)
		c.Check(s.Get("a") == "2", "store 3 applies the next entries: a=2", "a=%s", s.Get("a"))
		checkNothingLeft(c)

		c.Logf("store 3 receives the same snapshot without the defect")
		c.Isolate(s)
		s.ReceiveSnapshot(newHeader(c, 50, 6), storetest.PutBatch("a", "right"))
		awaitInstall(c, s)
	}
}

// A new term starts while the snapshot is in flight. A peer that has voted in the later term
// ignores the snapshot, even if it doesn't know of a leader yet.
func TestSnapshotOfEarlierTermIsIgnored(t *testing.T) {
	c := newCluster(t, wrongSnapshotIsRefused, storetest.Options{})
	c.Elect(1).MustPut("a", "1")
	c.Tick(2)
	s := c.Store(3)
	c.Isolate(s)

	// Store 2 requests a vote. With Force, store 3 votes even though it has just heard from its
	// leader.
	last := s.LogState().Last
	c.Deliver(storetest.Message(2, 3, raft.Message{
		Type:    raft.MsgVote,
		Term:    9,
		Index:   last.Index,
		LogTerm: last.Term,
		Force:   true,
	}))
	c.Run()
	before := stateOf(s)
	c.Check(s.LogState().Hard.Term == 9, "store 3 votes in term 9", "%s", storetest.FormatHard(s.LogState().Hard))

	s.ReceiveSnapshot(newHeader(c, 50, 6), storetest.PutBatch("a", "of an earlier term"))
	c.Run()
	if got := stateOf(s); !reflect.DeepEqual(got, before) {
		c.Fail(fmt.Sprintf("store 3 is in term 9, ignores a snapshot from term 6 and keeps its state:\n%+v", before),
			"%+v", got)
	}
	c.Check(len(jobs[store.Install](s)) == 0, "store 3 installs nothing",
		"%d installations", len(jobs[store.Install](s)))
	c.Tick(1)
	c.Citing(oneInstallation).Check(len(s.SnapshotFiles()) == 0, "store 3 deletes the file", "files: %v",
		s.SnapshotFiles())

	checkDeposedLeader(t)
}

// checkDeposedLeader fails the test unless a store following a new leader ignores a snapshot from
// the old one.
func checkDeposedLeader(t *testing.T) {
	t.Helper()
	c := newCluster(t, wrongSnapshotIsRefused, storetest.Options{})
	old, s := c.Elect(1), c.Store(3)
	old.MustPut("a", "1")
	c.Tick(2)
	h := newHeader(c, 50, 6)

	// Store 2 becomes leader before store 1's snapshot arrives.
	c.Isolate(old)
	next := c.Elect(2)
	next.MustPut("a", "2")
	c.Tick(2)
	before := stateOf(s)
	c.Check(before.term > h.Term, fmt.Sprintf("store 3 is in a later term than %d", h.Term), "term %d", before.term)

	s.ReceiveSnapshot(h, storetest.PutBatch("a", "of a deposed leader"))
	c.Run()
	if got := stateOf(s); !reflect.DeepEqual(got, before) {
		c.Fail(fmt.Sprintf("store 3 ignores a snapshot from term %d and keeps its state:\n%+v", h.Term, before),
			"%+v", got)
	}
	c.Check(len(jobs[store.Install](s)) == 0, "store 3 installs nothing",
		"%d installations", len(jobs[store.Install](s)))

	// All stores still work.
	next.MustPut("a", "3")
	c.Heal()
	c.Tick(3)
	for _, o := range c.Stores {
		c.Check(o.Get("a") == "3", fmt.Sprintf("store %d applies the next entries: a=3", o.ID), "a=%s", o.Get("a"))
	}
	checkNothingLeft(c)
}

// A snapshot arrives late, after the store has already applied later entries. The store ignores it
// and sends its index to the leader.
func TestOldSnapshotIsIgnored(t *testing.T) {
	c, leader, away := laggingCluster(t, oneInstallation, storetest.Options{})
	sent := recordStreams(c, leader)
	waitUntilEqual(c, leader, away)
	h := sent.list[0].Header
	putMany(c, leader, 3)
	c.Tick(1)

	// A snapshot with the same header arrives again, three writes later.
	before := stateOf(away)
	c.Sent = nil
	name := away.ReceiveSnapshot(h, storetest.PutBatch("a", "late"))
	c.Run()
	if got := stateOf(away); !reflect.DeepEqual(got, before) {
		c.Fail(fmt.Sprintf("store 3 ignores a snapshot at %s and keeps its state:\n%+v",
			storetest.FormatPosition(h.Position), before),
			"%+v", got)
	}
	answers := c.SentBy(away, raft.MsgAppResp)
	c.Tick(1)
	c.Check(!slices.Contains(away.SnapshotFiles(), name), "store 3 deletes the file "+name,
		"files: %v", away.SnapshotFiles())
	c.Check(len(answers) == 1 && answers[0].Raft.Index >= h.Position.Index,
		fmt.Sprintf("store 3 sends one MsgAppResp, with an index of at least %d", h.Position.Index),
		"%d messages", len(answers))
	checkNothingLeft(c)
}

// Two snapshots arrive in the same turn (one iteration of the store's loop). The store accepts the
// newer one and deletes the other's file.
func TestOneOfTwoSnapshotsIsAccepted(t *testing.T) {
	for _, newerFirst := range []bool{true, false} {
		c := newCluster(t, oneInstallation, storetest.Options{})
		c.Elect(1)
		c.Tick(2)
		s := c.Store(3)
		c.Isolate(s)
		s.HoldJobs = isEffect[store.Install]

		older, newer := newHeader(c, 50, 6), newHeader(c, 60, 6)
		var olderFile, newerFile string
		if newerFirst {
			newerFile = s.ReceiveSnapshot(newer, storetest.PutBatch("a", "newer"))
			olderFile = s.ReceiveSnapshot(older, storetest.PutBatch("a", "older"))
		} else {
			olderFile = s.ReceiveSnapshot(older, storetest.PutBatch("a", "older"))
			newerFile = s.ReceiveSnapshot(newer, storetest.PutBatch("a", "newer"))
		}
		c.Run()

		running := jobs[store.Install](s)
		c.Citing(explain.NoRule).Check(len(running) == 1, "store 3 installs one of the two snapshots",
			"%d installations", len(running))
		in := running[0].Effect.(store.Install)
		c.Check(in.File == newerFile && in.Header.Position == newer.Position,
			"store 3 installs the snapshot at 60/6, file "+newerFile,
			"the one at %s, file %s", storetest.FormatPosition(in.Header.Position), in.File)
		c.Tick(1)
		c.Check(slices.Equal(s.SnapshotFiles(), []string{newerFile}), "store 3 deletes the other file "+olderFile,
			"files: %v", s.SnapshotFiles())
		c.Check(s.LogState().Truncated == newer.Position, "the log is truncated up to 60/6",
			"up to %s", storetest.FormatPosition(s.LogState().Truncated))

		running[0].Finish()
		c.Run()
		c.Check(s.Get("a") == "newer" && s.Applied() == newer.Position, "a=newer, applied 60/6",
			"a=%s, applied %s", s.Get("a"), storetest.FormatPosition(s.Applied()))
		checkNothingLeft(c)
	}
}

// During an installation, the store refuses any other snapshot, even a newer one. Afterwards, it
// accepts the next one.
func TestSnapshotDuringInstallationIsRefused(t *testing.T) {
	c := newCluster(t, oneInstallation, storetest.Options{})
	c.Elect(1)
	c.Tick(2)
	s := c.Store(3)
	c.Isolate(s)
	s.HoldJobs = isEffect[store.Install]
	first := s.ReceiveSnapshot(newHeader(c, 50, 6), storetest.PutBatch("a", "first"))
	c.Run()
	running := jobs[store.Install](s)
	c.Check(len(running) == 1, "store 3 installs the first snapshot", "%d installations", len(running))

	refused := refusals(s, replica.Installing)
	second := s.ReceiveSnapshot(newHeader(c, 60, 6), storetest.PutBatch("a", "second"))
	c.Tick(2)
	c.Check(refusals(s, replica.Installing) == refused+1,
		"store 3 refuses the second snapshot with reason Installing",
		"%s", formatRefusals(s))
	c.Check(slices.Equal(s.SnapshotFiles(), []string{first}), "store 3 deletes the second file and keeps "+first,
		"files: %v", s.SnapshotFiles())
	c.Check(s.LogState().Truncated.Index == 50, "the log is truncated up to 50/6, as before",
		"up to %s", storetest.FormatPosition(s.LogState().Truncated))
	running[0].Finish()
	c.Tick(1)
	c.Check(s.Get("a") == "first" && s.Applied().Index == 50, "a=first, applied 50/6",
		"a=%s, applied %s", s.Get("a"), storetest.FormatPosition(s.Applied()))

	third := s.ReceiveSnapshot(newHeader(c, 60, 6), storetest.PutBatch("a", "third"))
	c.Run()
	running = jobs[store.Install](s)
	c.Check(len(running) == 1 && running[0].Effect.(store.Install).File == third,
		"store 3 installs the next snapshot after the first",
		"%d installations", len(running))
	running[0].Finish()
	c.Tick(1)
	c.Check(s.Get("a") == "third" && second != third, "a=third", "a=%s", s.Get("a"))
	checkNothingLeft(c)
}

// A snapshot is accepted with a single synced log write, which contains everything needed for a
// restart. The acknowledgement and the installation follow.
func TestSnapshotIsAcceptedByOneSyncedWrite(t *testing.T) {
	c, _, away := laggingCluster(t, acceptedByOneWrite, storetest.Options{})
	old := away.LogState()

	// The two hooks record the order in which store 3 writes, acknowledges and installs.
	previousHook := c.Before
	var order []string
	var install store.Install
	c.Before = func(s *storetest.Store, e store.Effect) {
		previousHook(s, e)
		if s != away {
			return
		}
		switch e := e.(type) {
		case store.Send:
			for _, m := range e.Messages {
				isAck := m.Raft.Type == raft.MsgAppResp && !m.Raft.Reject
				if isAck && m.Raft.Index > old.Last.Index {
					in := durableState(s).Install
					c.Check(in != nil, "the install record is in the log before store 3 acknowledges the snapshot",
						"store 3 acknowledges index %d without an install record", m.Raft.Index)
					order = append(order, "acknowledge")
				}
			}
		case store.Install:
			install = e
			order = append(order, "install")
		}
	}
	c.After = func(s *storetest.Store, e store.Effect) {
		w, writesLog := e.(store.WriteLog)
		if !writesLog || s != away {
			return
		}
		if s.LogState().Install != nil && len(order) == 0 {
			order = append(order, "write")
			c.Check(w.Durability == engine.Synced, "the log write that accepts the snapshot is synced",
				"it is buffered")
		}
	}

	away.HoldJobs = isEffect[store.Install]
	waitUntil(c, "store 3 accepts a snapshot", func() bool { return len(jobs[store.Install](away)) > 0 })
	c.Before, c.After = previousHook, nil
	c.Check(slices.Equal(order, []string{"write", "acknowledge", "install"}),
		"store 3 writes, then acknowledges, then installs",
		"%v", order)

	// The log on disk has everything needed for a restart.
	state := durableState(away)
	at := install.Header.Position
	c.Check(state.Truncated == at && state.Last == at,
		"the log is truncated up to "+storetest.FormatPosition(at)+" and has no entries",
		"truncated up to %s, last entry %s",
		storetest.FormatPosition(state.Truncated), storetest.FormatPosition(state.Last))
	c.Check(state.Hard.Term >= install.Header.Term && state.Hard.Commit >= at.Index,
		fmt.Sprintf("the same write contains the hard state: term at least %d, commit at least %d",
			install.Header.Term, at.Index),
		"%s", storetest.FormatHard(state.Hard))
	c.Check(state.Install != nil && state.Install.File == install.File,
		"the install record names the file "+install.File,
		"%+v", state.Install)
	h, err := snapshot.DecodeHeader(state.Install.Header)
	c.Must("decoding the header in the install record", err)
	c.Check(h.Position == at && h.To == install.Header.To, "the install record contains the snapshot's header",
		"%+v", h)

	v := away.View()
	c.Check(v.Installing && v.Truncated == at,
		"the view has Installing true and Truncated "+storetest.FormatPosition(at),
		"Installing %v, Truncated %s", v.Installing, storetest.FormatPosition(v.Truncated))
	jobs[store.Install](away)[0].Finish()
	checkNothingLeft(c)
}

// durableState returns the log state a store would find after a restart.
func durableState(s *storetest.Store) raftlog.State {
	s.Cluster.T.Helper()
	state, _ := s.LogOnDisk()
	return state
}

// An isolated leader has pending proposals when it receives a snapshot. It answers them as soon as
// it accepts the snapshot. The snapshot doesn't show which entries it contains, so the outcome of
// the pending client writes at or below the snapshot's index is unknown.
func TestAcceptedSnapshotDecidesPendingWrites(t *testing.T) {
	c := newCluster(t, writesAreAnswered, storetest.Options{})
	old := c.Elect(1)
	c.Isolate(old)

	// The old leader proposes more writes than the next leader, so the snapshot's index falls
	// between the indexes of the old leader's first and last writes.
	const writes = 60
	var all []*storetest.Request
	var indexes []uint64 // indexes[i] is the log index of all[i]
	for i := range writes {
		all = append(all, old.Put("a", fmt.Sprint(i)))
		c.Run()
		indexes = append(indexes, old.LogState().Last.Index)
	}

	next := c.Elect(2)
	putMany(c, next, 20)
	c.Heal()
	install := awaitInstall(c, old)
	at := install.Effect.(store.Install).Header.Position
	firstIndex, lastIndex := indexes[0], indexes[writes-1]
	c.Check(at.Index > firstIndex && at.Index < lastIndex,
		fmt.Sprintf("the snapshot's index lies between the proposals %d and %d", firstIndex, lastIndex),
		"%d", at.Index)

	for i, r := range all {
		_, undetermined := storetest.ErrorAs[*region.UndeterminedError](r)
		_, stale := storetest.ErrorAs[*region.StaleCommandError](r)
		hasExpectedError := stale
		if indexes[i] <= at.Index {
			hasExpectedError = undetermined
		}
		want := fmt.Sprintf("store 1 accepts a snapshot at %s and answers the write at %d: with UndeterminedError up "+
			"to the snapshot's index, with StaleCommandError after it",
			storetest.FormatPosition(at), indexes[i])
		c.Check(hasExpectedError, want, "%s", r)
	}
	install.Finish()
	waitUntilEqual(c, next, old)
	checkNothingLeft(c)
}

// A store that has no peer for the region receives its initial state in a snapshot.
func TestNewPeerStartsWithSnapshot(t *testing.T) {
	c := newCluster(t, logContinues, storetest.Options{Extra: 1})
	leader, s := c.Elect(1), c.Store(4)
	putMany(c, leader, 10)
	r := leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, s.ID))
	c.Run()
	c.MustSucceed(r)
	waitUntilEqual(c, leader, s)
	leader.MustPut("a", "1")
	c.Tick(2)
	s.Restart(storetest.LoseUnsynced)
	c.Tick(2)
	c.Check(s.Get("a") == "1" && s.View().Peer == storetest.Peer(1, 4) && len(s.View().Region.Peers) == 4,
		"after a restart, store 4 has its peer, a region with four peers, and a=1",
		"%s, a=%s", s, s.Get("a"))
	checkNothingLeft(c)
}

// A snapshot may be the first message a store receives for a region. In that case, the store's log
// has no state for the region yet.
func TestSnapshotCreatesPeer(t *testing.T) {
	c := newCluster(t, acceptedByOneWrite, storetest.Options{Extra: 1})
	c.Elect(1)
	s := c.Store(4)
	c.Isolate(s)

	// The snapshot describes the region after a peer on store 4 was added.
	h := newHeader(c, 50, 6)
	h.To = storetest.Peer(1, 4)
	h.Region.Peers = append(slices.Clone(h.Region.Peers), h.To)
	h.Region.Epoch.ConfVer++
	h.ConfState.Voters = append(slices.Clone(h.ConfState.Voters), h.To.ID)

	s.ReceiveSnapshot(h, storetest.PutBatch("a", "first"))
	c.Run()
	s.Restart(storetest.LoseUnsynced)
	c.Tick(1)
	v := s.View()
	c.Check(s.Get("a") == "first" && v.Peer == h.To && v.Applied == h.Position && len(v.Region.Peers) == 4,
		"store 4 has peer 14, a=first, applied 50/6",
		"%s, a=%s", s, s.Get("a"))
	checkNothingLeft(c)
}

// A peer with no data yet doesn't know the region's members, only the peers that have sent it
// messages. It must still respond to a snapshot from the leader of an earlier term, so that the old
// leader steps down.
func TestSnapshotSenderGetsResponse(t *testing.T) {
	c := newCluster(t, wrongSnapshotIsRefused, storetest.Options{Extra: 1})
	c.Elect(1)
	s := c.Store(4)
	candidate := storetest.Message(2, 4, raft.Message{Type: raft.MsgVote, Term: 9, Index: 90, LogTerm: 8})
	c.Logf("store 4 creates its peer on a vote request from term 9")
	c.Deliver(candidate)
	c.Run()

	// Store 1 sends a snapshot from term 6.
	h := newHeader(c, 50, 6)
	h.To = storetest.Peer(1, 4)
	h.Region.Peers = append(slices.Clone(h.Region.Peers), h.To)
	c.Sent = nil
	s.ReceiveSnapshot(h, storetest.PutBatch("a", "of an earlier term"))
	c.Run()
	c.Check(len(jobs[store.Install](s)) == 0 && s.Get("a") == storetest.NoValue, "store 4 installs nothing", "%s", s)
	sent := c.SentBy(s, raft.MsgAppResp)
	c.Citing(explain.NoRule).Check(len(sent) == 1 && sent[0].To == h.From && sent[0].Raft.Term == 9,
		"store 4 sends one MsgAppResp with term 9 to store 1",
		"%d messages", len(sent))
	checkNothingLeft(c)
}

// A snapshot for peer 13 arrives after that peer has been removed. The snapshot has the current
// epoch, so the epoch is not a reason to refuse it.
func TestRemovedPeerRefusesSnapshot(t *testing.T) {
	c := newCluster(t, wrongSnapshotIsRefused, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	h := newHeader(c, 50, 6)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	c.Tick(2)
	h.Region.Epoch = leader.View().Region.Epoch
	s.ReceiveSnapshot(h, storetest.PutBatch("a", "wrong"))
	c.Run()
	c.Check(refusals(s, replica.StalePeer) == 1,
		"store 3 refuses the snapshot with StalePeer, because its peer was removed",
		"%s", s)

	c.Logf("store 2, which is still a member, receives the same snapshot")
	member := c.Store(2)
	c.Isolate(member)
	h.To = storetest.Peer(1, 2)
	member.ReceiveSnapshot(h, storetest.PutBatch("a", "right"))
	awaitInstall(c, member)
}
