// A peer's lifecycle across crashes: replay must restore the pre-crash state.
// labs/bugs/peers.toml describes the bugs behind these tests.
//
// A peer's id is usually 10*region + store, so peer 24 is region 2's peer on store 4.

package store_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// tinyLogs makes the leader compact its log after 8 entries. A follower more than 16 entries behind
// doesn't delay compaction and gets a snapshot instead.
func tinyLogs(cfg *store.Config) {
	cfg.Limits.CompactEntries = 8
	cfg.Limits.MaxLagEntries = 16
}

// A slow snapshot of region 1 is in flight to store 4 when region 1 splits. The new region 2 adds
// peer 24 on store 4 and later removes it. Then the old snapshot arrives, and store 4 applies the
// split and crashes. The split must not bring peer 24 back, or peer 24 and the stale peer 22 would
// form a second majority in region 2.
func TestSplitDoesNotReviveDestroyedPeerAfterCrash(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 2})
	s1 := c.Elect(1)
	s2 := c.Store(2)
	s4 := c.Store(4)
	do := func(r *storetest.Request) {
		c.MustSucceed(r)
		c.Tick(10)
	}
	// move replaces region 2's voter on one store with the learner on another.
	move := func(from, to uint64) {
		do(s1.ReplaceVoter(from, to, 2))
		do(s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(2, from), 2))
	}
	s1.MustPut("h", "old")
	s1.HoldJobs = func(e store.Effect) bool {
		stream, ok := e.(store.Stream)
		return ok && stream.Header.RegionID == 1
	}
	do(s1.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 4))) // its snapshot is slow
	do(s1.Split(1, "g"))
	move(3, 4)
	c.Isolate(s2) // it knows voters 21, 22 and 24
	s1.MustPut("h", "new")
	do(s1.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(2, 5), 2))
	move(4, 5)
	c.Tick(50) // peer 24 is destroyed, and its log removed

	c.After = func(s *storetest.Store, e store.Effect) { // crash when the split is written
		if w, ok := e.(store.WriteData); ok && s == s4 {
			for op := range w.Batch.Ops() {
				// A region record's key is 'r' followed by the id as 8 big-endian bytes.
				isRecordOfRegion2 := op.CF == engine.Meta && op.Key[0] == 'r' && op.Key[8] == 2
				if isRecordOfRegion2 {
					s.Crash(storetest.KeepAll)
				}
			}
		}
	}
	s1.HoldJobs = nil
	storetest.Jobs[store.Stream](s1)[0].Finish()
	c.Tick(5)
	c.After = nil
	s4.Restart(storetest.KeepAll)

	c.Heal()
	c.Network = func(m *replica.Message) storetest.Delivery { // partition stores 2 and 4 from 1, 3 and 5
		if m.From.StoreID%2 != m.To.StoreID%2 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.Tick(60)
	read := s2.Read("h")
	c.Run()
	left, right := s1.Put("h", "left"), s2.Put("h", "right")
	c.Run()
	assert.False(t, read.OK(), "store 2 serves %v", read.Values)
	assert.False(t, left.OK() && right.OK(), "both leaders acknowledge a write")
}

// fill writes to the key until its region's log no longer has the entries an absent follower needs.
func fill(c *storetest.Cluster, leader *storetest.Store, key string) {
	for i := range 40 {
		leader.MustPut(key, fmt.Sprint(i))
		c.Tick(1)
	}
}

// Region 3 moves off store 3 while that store is unreachable, and returns via a snapshot. Store 3
// has just given up key "a7" because a snapshot shrank its region 2. The store then loses its
// unsynced data in a crash. Replay must not delete "a7" after region 3's snapshot has installed it.
func TestReplayDoesNotDeleteTheSnapshotOfAReturningRegion(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: tinyLogs})
	s1, s3 := c.Elect(1), c.Store(3)
	do := func(r *storetest.Request) {
		c.MustSucceed(r)
		c.Tick(10)
	}
	s1.MustPut("a7", "precious")
	c.Tick(1)

	c.Isolate(s3)
	do(s1.Split(1, "a3")) // 2: [a3, )
	do(s1.Split(2, "a6")) // 3: [a6, )
	do(s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(3, 3), 3))
	fill(c, s1, "a4")

	s3.HoldJobs = simstore.Is[store.Install] // installations take time
	c.Heal()
	c.Tick(30) // store 3 applies the first split and accepts a snapshot of region 2
	back := region.Peer{ID: 99, StoreID: 3}
	do(s1.ChangePeer(raft.ConfChangeAddLearner, back, 3))
	require.Len(t, storetest.Jobs[store.Install](s3), 2)
	s3.HoldJobs = nil
	s3.LoseData() // kill -9: the engine has no log of its own
	s3.Turn()
	s3.FinishTurn()
	for _, job := range storetest.Jobs[store.Install](s3) { // finish before the next turn
		job.Finish()
	}
	c.Tick(30)

	do(s1.ChangePeer(raft.ConfChangeAddNode, back, 3))
	do(s1.TransferLeader(s3, 3))
	read := s3.Read("a7")
	c.MustSucceed(read)
	assert.Equal(t, []string{"precious"}, read.Values)
}

// Store 3 misses a split, accepts a snapshot of the smaller region 1, and immediately crashes.
// After the restart, it still has region 2's keys until its first turn deletes them, so it must
// refuse a snapshot of region 2 that arrives before that turn.
func TestKeysThatAnAcceptedSnapshotFreesAreNotFreeRightAfterARestart(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: tinyLogs})
	s1, s3 := c.Elect(1), c.Store(3)
	c.Isolate(s3)
	c.MustSucceed(s1.Split(1, "g"))
	fill(c, s1, "a")
	c.After = func(s *storetest.Store, e store.Effect) {
		if s == s3 && simstore.Is[store.WriteLog](e) && s.LogState(1).Install != nil {
			s.Crash(storetest.LoseUnsynced)
		}
	}
	c.Heal()
	c.Tick(30)
	require.False(t, s3.Running())
	c.After = nil

	s3.Start()
	s3.ReceiveSnapshot(snapshot.Header{
		ClusterID: storetest.ClusterID,
		RegionID:  2,
		From:      storetest.Peer(2, 1),
		To:        storetest.Peer(2, 3),
		Region:    c.Region(2),
		Position:  raftlog.Position{Index: 50, Term: 9},
		Term:      9,
		ConfState: raft.ConfState{Voters: []uint64{21, 22, 23}},
	}, &engine.Batch{})
	s3.Turn()
	assert.EqualValues(t, 1, s3.Core.Stats().Refused[replica.Overlap])
}

// In a crash, store 3 loses a merge into region 1 and a split of region 1. While reapplying both,
// it learns that its region 1 peer was removed. It must finish the replay before destroying the
// peer, or the region created by the split would have a log but no data.
func TestStoreStartsAfterItsPeerIsRemovedDuringTheReplayOfAMerge(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 3})
	s1, s3 := c.Elect(1), c.Store(3)
	do := func(r *storetest.Request) {
		c.MustSucceed(r)
		c.Tick(10)
	}
	s3.HoldJobs = simstore.Is[store.SyncData] // a slow flush
	do(s1.Merge(2, 1))
	do(s1.Split(1, "a5"))
	s3.CrashDisks(storetest.KeepAll, storetest.LoseUnsynced)
	do(s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3), 1))

	s3.HoldJobs = nil
	s3.MayFail = true
	s3.Start()
	s3.Deliver(store.CurrentRegion{Region: c.Region(1)}) // before the replay completes
	c.Tick(30)
	assert.NoError(t, s3.Err)
	s3.Crash(storetest.KeepAll) // closing the engine flushes it
	assert.NoError(t, s3.TryStart())
}

// On store 3, region 3 is frozen for a merge into region 2, whose local peer never receives a
// snapshot. Region 2 then moves off store 3 and is merged into region 1. The frozen peer must be
// destroyed so that a new region 1 peer can take over the keys.
func TestFrozenSourceIsDestroyedAlthoughItsTargetNeverGotData(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 3})
	s1, s3 := c.Elect(1), c.Store(3)
	do := func(r *storetest.Request) {
		c.MustSucceed(r)
		c.Tick(50)
	}
	s1.MustPut("c", "v")
	do(s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(2, 3), 2))
	do(s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3), 1))
	empty := region.Peer{ID: 98, StoreID: 3}
	c.Network = storetest.DropTypes(raft.MsgSnap)
	do(s1.ChangePeer(raft.ConfChangeAddLearner, empty, 2))
	do(s1.Merge(3, 2))
	do(s1.ChangePeer(raft.ConfChangeRemoveNode, empty, 2))
	do(s1.Merge(2, 1))
	c.Heal()
	do(s1.ChangePeer(raft.ConfChangeAddLearner, region.Peer{ID: 99, StoreID: 3}, 1))
	for range 5 { // the scheduler's answers
		c.Tick(100)
		s3.Deliver(store.UnknownRegion{RegionID: 3, Holders: c.Regions()},
			store.UnknownRegion{RegionID: 2, Holders: c.Regions()})
	}
	assert.True(t, s3.View(3).Removed, "the source is destroyed")
	assert.NotZero(t, s3.Applied(1).Index, "the new replica gets its data")
}

// askForVote delivers a term 9 vote request for region 2 ["g", end) to store s and reports whether
// the vote was granted. candidate is the sender's store id, peerID is the receiving peer's id, and
// confVer is the request's ConfVer.
func askForVote(s *storetest.Store, candidate, peerID, confVer uint64) bool {
	c := s.Cluster
	m := storetest.Message(candidate, s.ID, raft.Message{Type: raft.MsgVote, Term: 9, Index: 9, LogTerm: 8})
	m.RegionID = 2
	m.From = storetest.Peer(2, candidate)
	m.To = region.Peer{ID: peerID, StoreID: s.ID}
	m.Raft.From, m.Raft.To = m.From.ID, peerID
	m.Epoch = region.Epoch{ConfVer: confVer, Version: 2}
	m.Range = &region.Range{Start: []byte("g")}
	before := len(c.SentBy(s, raft.MsgVoteResp))
	for range 2 { // the first request might only make room for the peer
		c.Deliver(m)
		c.Run()
	}
	answers := c.SentBy(s, raft.MsgVoteResp)[before:]
	return len(answers) > 0 && !answers[0].Raft.Reject
}

// Peer 99 has no data, so it is recorded only in the log. Its predecessor, peer 24, must not take
// over that log, or removing peer 24 would delete peer 99's vote.
func TestPeerWithoutDataKeepsItsVoteWhenAnOlderPeerIsAddressed(t *testing.T) {
	s := storetest.New(t, storetest.Options{Extra: 1}).Store(4)
	require.True(t, askForVote(s, 1, 99, 3))
	s.Restart(storetest.LoseUnsynced)
	assert.False(t, askForVote(s, 1, 24, 1), "peer 24 was removed before peer 99 was added")
	assert.False(t, askForVote(s, 2, 99, 3), "peer 99 has voted for peer 21")
}

// Peer 99 repeats the vote it inherited from peer 24, so its hard state doesn't change. It must
// still record in the log that it is now the owner.
func TestPeerWithoutDataOwnsTheLogThatItHasInherited(t *testing.T) {
	s := storetest.New(t, storetest.Options{Extra: 1}).Store(4)
	require.True(t, askForVote(s, 1, 24, 1))
	s.Restart(storetest.LoseUnsynced)
	require.True(t, askForVote(s, 1, 99, 3))
	s.Restart(storetest.LoseUnsynced)
	assert.False(t, askForVote(s, 1, 24, 1), "peer 24 was removed before peer 99 was added")
	assert.False(t, askForVote(s, 2, 99, 3), "peer 99 has voted for peer 21")
}

// Store 4 hosts peer 99 of region 2, which has voted but has no data. The store then applies the
// split that created region 2 with the older peer 24. The split must not create peer 24, and it
// must delete region 2's keys.
func TestSplitDoesNotReplaceALaterPeerWithoutData(t *testing.T) {
	for _, restart := range []bool{false, true} {
		c := storetest.New(t, storetest.Options{Extra: 1})
		leader, s := c.Elect(1), c.Store(4)
		leader.MustPut("h", "1")
		require.True(t, askForVote(s, 1, 99, 3))
		if restart {
			s.Restart(storetest.LoseUnsynced)
		}
		change(leader, addNode, storetest.Peer(1, 4))
		c.Tick(5)
		c.Network = dropRegion(2)
		c.MustSucceed(leader.Split(1, "g")) // names peer 24
		c.Tick(1)
		assert.Equal(t, storetest.NoValue, s.Get("h"))
		assert.False(t, askForVote(s, 2, 99, 3), "peer 99 has voted for peer 21")
	}
}

// In a single turn, store 4 applies the split that creates region 3 and accepts a later snapshot of
// that region. The peer from the snapshot must survive. The test pretends that region 3 has merged
// and split since it was created, so the snapshot has none of the keys that the old split assigns
// to region 3 and doesn't overlap region 1.
func TestSplitDoesNotReplaceAPeerThatAcceptsASnapshotInTheSameTurn(t *testing.T) {
	t.Run("the snapshot arrives first", func(t *testing.T) { splitAndSnapshotInOneTurn(t, true) })
	t.Run("the split is committed first", func(t *testing.T) { splitAndSnapshotInOneTurn(t, false) })
}

func splitAndSnapshotInOneTurn(t *testing.T, snapshotFirst bool) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader, s := c.Elect(1), c.Store(4)
	c.MustSucceed(leader.Split(1, "t"))
	change(leader, addNode, storetest.Peer(1, 4))
	c.Tick(10)
	c.Network = func(m *replica.Message) storetest.Delivery {
		switch {
		case m.To.StoreID != s.ID:
			return storetest.Deliver
		case m.RegionID == 1 && len(m.Raft.Entries) > 0:
			return storetest.Deliver
		case m.RegionID == 1:
			return storetest.Hold // the store has the split but doesn't know that it is committed
		}
		return storetest.Drop
	}
	c.MustSucceed(leader.Split(1, "g")) // creates region 3: ["g", "t")
	c.Tick(2)
	h := snapshot.Header{
		ClusterID: storetest.ClusterID,
		RegionID:  3,
		From:      storetest.Peer(3, 1),
		To:        storetest.Peer(3, 4),
		Region:    c.Region(3),
		Position:  raftlog.Position{Index: 50, Term: 9},
		Term:      9,
		ConfState: raft.ConfState{Voters: []uint64{31, 32, 33, 34}},
	}
	h.Region.Range = region.Range{Start: []byte("u")}
	h.Region.Epoch.Version = 9
	require.Equal(t, "t", string(s.View().Region.Range.End))
	pairs := &engine.Batch{}
	pairs.Put(engine.Default, []byte("v"), []byte("1"))
	if !snapshotFirst {
		c.DeliverHeld()
	}
	s.ReceiveSnapshot(h, pairs)
	c.DeliverHeld()
	c.Run()
	require.NoError(t, s.Err)
	assert.Equal(t, "g", string(s.View().Region.Range.End))
	assert.Equal(t, "1", s.Get("v"))
}

// The source peers that missed a merge may form a majority and elect a leader. Such a peer never
// becomes Leaderless, but the scheduler's report must still destroy it.
func TestFrozenSourceEndsAlthoughItHasALeader(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 1})
	s := c.Elect(1)
	var b engine.Batch
	replica.PutRecord(&b, &replica.Record{
		Peer:      storetest.Peer(1, 1),
		Region:    s.View(1).Region,
		ConfState: raft.ConfState{Voters: []uint64{11}},
		Merging:   &replica.Merging{Target: 2, TargetEpoch: region.Epoch{ConfVer: 1, Version: 1}},
	})
	require.NoError(t, s.Data.Write(&b, engine.Synced))
	s.Restart(storetest.KeepAll)
	c.Tick(110)
	require.False(t, s.View(1).Leaderless)
	s.Deliver(store.UnknownRegion{
		RegionID: 1,
		Holders:  []region.Region{{ID: 2, Epoch: region.Epoch{ConfVer: 2, Version: 9}}},
	})
	c.Run()
	assert.Zero(t, s.Core.Stats().Peers)
}

// On store 4, region 1's peer missed a split and the merge that ended its region. Region 2's peer
// has no data and can't accept a snapshot while region 1's peer holds its keys. So a refused
// snapshot of region 2 must destroy region 1's peer.
func TestPeerWithoutDataDoesNotKeepAMergedRegionAlive(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader, s := c.Elect(1), c.Store(4)
	require.True(t, askForVote(s, 1, 24, 1))
	change(leader, addNode, storetest.Peer(1, 4))
	c.Tick(5)
	c.Isolate(s)
	c.Tick(110)
	newer := region.Epoch{ConfVer: 2, Version: 9}
	right := region.Region{
		ID:    2,
		Epoch: newer,
		Range: region.Range{Start: []byte("g")},
		Peers: []region.Peer{storetest.Peer(2, 4)},
	}
	unknown := store.UnknownRegion{
		RegionID: 1,
		Holders:  []region.Region{{ID: 3, Epoch: newer, Range: region.Range{End: []byte("g")}}, right},
	}
	s.Deliver(unknown)
	c.Run()
	assert.False(t, s.View(1).Removed, "region 2 may get a snapshot from before it has taken over region 1")

	s.Deliver(store.SnapshotReceived{
		File:   "right",
		Header: snapshot.Header{ClusterID: storetest.ClusterID, RegionID: 2, Region: right},
	}, unknown)
	c.Run()
	assert.True(t, s.View(1).Removed)
}

// A reader may have checked the lease long before taking its engine snapshot, so the store must
// publish a view with a different Installs before deleting keys. The test deletes keys in two ways:
// with a snapshot that has a smaller range, and by removing the peer.
func TestViewIsWithdrawnBeforeItsKeysAreDeleted(t *testing.T) {
	for _, bySnapshot := range []bool{false, true} {
		c := storetest.New(t, storetest.Options{
			Config: func(cfg *store.Config) {
				tinyLogs(cfg)
				cfg.Raft.ReadMode = raft.ReadLease
			},
		})
		old := c.Elect(3)
		old.MustPut("h", "1")
		c.Tick(2)
		c.Isolate(old)
		leased := old.View()
		require.NotZero(t, leased.LeaseUntil)
		deleted := false
		c.After = func(s *storetest.Store, e store.Effect) {
			if s == old && !deleted && simstore.Is[store.WriteData](e) && s.Get("h") == storetest.NoValue {
				deleted = true
				assert.NotEqual(t, leased.Installs, s.View().Installs)
			}
		}
		if bySnapshot { // the left part arrives in a snapshot before the old leader takes another turn
			left := leased.Region
			left.Epoch.Version = 2
			left.Range.End = []byte("g")
			header := snapshot.Header{
				ClusterID: storetest.ClusterID,
				RegionID:  1,
				From:      storetest.Peer(1, 1),
				To:        leased.Peer,
				Region:    left,
				Term:      20,
				Position:  raftlog.Position{Index: 50, Term: 20},
				ConfState: raft.ConfState{Voters: []uint64{11, 12, 13}},
			}
			old.HoldJobs = simstore.Is[store.Install]
			old.Deliver(store.SnapshotReceived{Header: header, File: "left"})
		} else { // the scheduler reports a newer region without this peer
			old.Deliver(store.CurrentRegion{Region: region.Region{ID: 1, Epoch: region.Epoch{ConfVer: 2, Version: 1}}})
		}
		c.Run()
		assert.True(t, deleted)
	}
}
