// Membership: how peers are created, replaced and destroyed, including across crashes.

package store_test

import (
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

const (
	addNode    = raft.ConfChangeAddNode
	addLearner = raft.ConfChangeAddLearner
	removeNode = raft.ConfChangeRemoveNode
)

// Test durations. An election timeout is 10 ticks.
const (
	// destroyTicks is long enough for a removed peer to be destroyed, which takes 4 election
	// timeouts.
	destroyTicks = 60
	// leaderlessTicks is long enough for a peer to become Leaderless, which takes 10 election
	// timeouts.
	leaderlessTicks = 120
)

// change changes the membership of region 1.
func change(leader *storetest.Store, kind raft.ConfChangeType, peer region.Peer) {
	leader.Cluster.T.Helper()
	leader.Cluster.MustSucceed(leader.ChangePeer(kind, peer))
}

// logs returns the ids of the regions that have a log on the store.
func logs(s *storetest.Store) []uint64 {
	ids, err := s.Log.Regions()
	s.Cluster.Must("listing the regions of the log", err)
	return ids
}

func TestNewPeerGetsSnapshot(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader, added := c.Elect(1), c.Store(4)
	putMany(leader, 10)
	change(leader, addNode, storetest.Peer(1, 4))
	c.Tick(5)
	assert.Equal(t, leader.Pairs(), added.Pairs())
	assert.Equal(t, region.Epoch{ConfVer: 2, Version: 1}, added.View().Region.Epoch)
	assert.Len(t, added.View().Region.Peers, 4)

	added.Restart(storetest.LoseUnsynced)
	c.Tick(3)
	leader.MustPut("k", "after the restart")
	c.Tick(1)
	assert.Equal(t, "after the restart", added.Get("k"))
}

func TestLearnerIsPromoted(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	leader := c.Elect(1)
	leader.MustPut("k", "v")
	change(leader, addLearner, storetest.Peer(1, 4))
	c.Tick(5)
	assert.Equal(t, "v", c.Store(4).Get("k"))
	change(leader, addNode, storetest.Peer(1, 4))
	assert.Len(t, leader.View().Region.Peers, 4)
	assert.Equal(t, uint64(3), leader.View().Region.Epoch.ConfVer)
}

func TestImpossibleChangesAreRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	for name, tt := range map[string]struct {
		kind raft.ConfChangeType
		peer region.Peer
	}{
		"remove the leader":        {removeNode, storetest.Peer(1, 1)},
		"remove an unknown peer":   {removeNode, storetest.Peer(1, 9)},
		"a second peer on a store": {addNode, region.Peer{ID: 99, StoreID: 2}},
		"no peer":                  {addNode, region.Peer{}},
		"a peer that moves":        {addNode, region.Peer{ID: 12, StoreID: 4}},
	} {
		r := leader.ChangePeer(tt.kind, tt.peer)
		c.Run()
		assert.ErrorIs(t, r.Err(), raft.ErrBadConfChange, name)
	}
}

func TestChangeWithStaleEpochIsRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader := c.Elect(1)
	stale := leader.Context()
	stale.Epoch = leader.View().Region.Epoch
	change(leader, addLearner, storetest.Peer(1, 4))
	r := leader.Request("add a peer with a stale epoch", func(id uint64) store.Event {
		return store.ChangePeer{ID: id, RequestContext: stale, Type: addNode, Peer: storetest.Peer(1, 5)}
	})
	c.Run()
	assert.ErrorAs(t, r.Err(), new(*region.EpochNotMatchError))
}

func TestRemovedLeaderLeavesLeaderBehind(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 2})
	old, next := c.Elect(1), c.Store(2)
	c.MustSucceed(old.TransferLeader(next))
	c.Tick(2)
	change(next, removeNode, storetest.Peer(1, 1))
	c.Tick(destroyTicks)
	next.MustPut("k", "v")
	assert.True(t, old.View().Removed)
}

// Destroying a peer deletes only its own region's data and log.
func TestDestroyedPeerLeavesOtherRegionsAlone(t *testing.T) {
	for _, tt := range []struct {
		remove []uint64 // the regions that remove their peer on store 3
		data   string   // the pairs left on store 3
		logs   []uint64 // the regions that still have a log on store 3
	}{
		{[]uint64{2}, "default: a=1", []uint64{1}},
		{[]uint64{1}, "default: b=1", []uint64{2}},
		{[]uint64{1, 2}, "", nil},
	} {
		c := storetest.New(t, storetest.Options{Regions: 2})
		leader, s := c.Elect(1), c.Store(3)
		leader.MustPut("a", "1")
		leader.MustPut("b", "1")
		for _, id := range tt.remove {
			c.MustSucceed(leader.ChangePeer(removeNode, storetest.Peer(id, 3), id))
		}
		c.Tick(destroyTicks)
		for _, id := range tt.remove {
			assert.True(t, s.View(id).Removed, "region %d", id)
		}
		assert.Equal(t, tt.data, s.Pairs())
		assert.ElementsMatch(t, tt.logs, logs(s))
	}
}

func TestRemovedPeerIsNotCreatedAgain(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)
	require.True(t, s.View().Removed)
	for range 2 { // before and after a restart
		heartbeat := storetest.Message(1, 3, raft.Message{Type: raft.MsgHeartbeat, Term: 6})
		assert.Equal(t, replica.StalePeer, refused(t, s, heartbeat))
		assert.Zero(t, s.Core.Stats().Peers)
		s.Restart(storetest.LoseUnsynced)
	}
}

// refused delivers a message and returns why it was refused, or replica.NumReasons if it wasn't.
func refused(t *testing.T, s *storetest.Store, m replica.Message) replica.Reason {
	t.Helper()
	before := s.Core.Stats().Refused
	s.Cluster.Deliver(m)
	s.Cluster.Run()
	found := replica.NumReasons
	for reason, count := range s.Core.Stats().Refused {
		if count > before[reason] {
			require.Equal(t, replica.NumReasons, found, "refused once")
			found = replica.Reason(reason)
		}
	}
	return found
}

// Store 3 misses the removal of its peer. The region's next peer on that store replaces it.
func TestNewPeerReplacesStalePeer(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	putMany(leader, 5)
	c.Isolate(s)
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(2)
	c.Heal()
	leader.MustPut("k", "v")
	newPeer := region.Peer{ID: 99, StoreID: 3}
	change(leader, addNode, newPeer)
	c.Tick(10)
	assert.Equal(t, newPeer, s.View().Peer)
	assert.Equal(t, leader.Pairs(), s.Pairs())
	s.Restart(storetest.LoseUnsynced)
	c.Tick(5)
	assert.Equal(t, leader.Pairs(), s.Pairs())
}

// Each message is addressed to peer 1000 on store 3, which would be a successor to the current
// peer. None of them proves that the current peer was removed, so its data must be kept.
func TestOnlyCredibleMessagesReplacePeer(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	leader.MustPut("k", "v")
	c.Tick(1)
	next := region.Epoch{ConfVer: 3, Version: 1}
	for name, tt := range map[string]struct {
		kind  raft.MessageType
		epoch region.Epoch
		want  replica.Reason
	}{
		"a response to a leader":    {raft.MsgAppResp, next, replica.StalePeer},
		"a response to a candidate": {raft.MsgVoteResp, next, replica.StalePeer},
		"a ConfVer far ahead": {raft.MsgHeartbeat, region.Epoch{ConfVer: 1 << 60, Version: 1},
			replica.BadMessage},
		"a Version far ahead": {raft.MsgHeartbeat, region.Epoch{ConfVer: 3, Version: 1 << 60}, replica.BadMessage},
	} {
		m := storetest.Message(1, 3, raft.Message{Type: tt.kind, Term: 9})
		m.To.ID = 1000
		m.Raft.To = 1000
		m.Epoch = tt.epoch
		assert.Equal(t, tt.want, refused(t, s, m), name)
	}
	assert.Equal(t, "v", s.Get("k"))
}

// A response doesn't create a peer for an unknown region. A heartbeat does, up to the limit of
// three peers without data: regions 50, 51 and 52 each get one.
func TestUnknownRegions(t *testing.T) {
	c := storetest.New(t, storetest.Options{
		Extra:  1,
		Config: func(cfg *store.Config) { cfg.Limits.MaxUninitialized = 3 },
	})
	s := c.Store(4)
	message := func(regionID uint64, kind raft.MessageType) replica.Message {
		m := storetest.Message(2, s.ID, raft.Message{Type: kind, Term: 9})
		m.RegionID = regionID
		return m
	}
	assert.Equal(t, replica.UnknownRegion, refused(t, s, message(50, raft.MsgAppResp)))
	for id := uint64(50); id < 60; id++ {
		want := replica.NumReasons // not refused
		if id >= 53 {
			want = replica.TooMany
		}
		assert.Equal(t, want, refused(t, s, message(id, raft.MsgHeartbeat)), "region %d", id)
	}
	assert.Equal(t, 3, s.Core.Stats().Peers)
}

// A peer without data must not vote twice in a term, even though the store has no record of it.
func TestVoteOfUninitializedPeerSurvivesCrash(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	c.Network = storetest.DropAll
	s := c.Store(4)
	for _, candidate := range []uint64{1, 2} {
		c.Deliver(storetest.Message(candidate, 4, raft.Message{Type: raft.MsgVote, Term: 9, Index: 9, LogTerm: 8}))
		c.Run()
		s.Restart(storetest.LoseUnsynced)
	}
	responses := c.SentBy(s, raft.MsgVoteResp)
	require.Len(t, responses, 2)
	assert.False(t, responses[0].Raft.Reject)
	assert.True(t, responses[1].Raft.Reject)
}

// The store crashes before each of its writes, one per run. Afterwards, the peer still knows it was
// removed, so it ends up with no data or log.
func TestCrashWhileDestroyingPeer(t *testing.T) {
	for writesLeft := range 6 { // the writes that succeed before the crash
		c := storetest.New(t, storetest.Options{})
		leader, s := c.Elect(1), c.Store(3)
		putMany(leader, 5)
		change(leader, removeNode, storetest.Peer(1, 3))
		c.Tick(2)
		c.Before = func(o *storetest.Store, e store.Effect) {
			writes := simstore.Is[store.WriteData](e) || simstore.Is[store.SyncData](e) ||
				simstore.Is[store.WriteLog](e)
			if o != s || !writes {
				return
			}
			if writesLeft == 0 {
				s.Crash(storetest.LoseUnsynced)
			}
			writesLeft--
		}
		c.Tick(destroyTicks)
		c.Before = nil
		if !s.Running() {
			s.Start()
		}
		c.Tick(destroyTicks)
		assert.Zero(t, s.Core.Stats().Peers)
		assert.Empty(t, s.Pairs())
		assert.Empty(t, logs(s))
	}
}

// A data sync that started before the peer was destroyed does not cover the deletion of its data.
func TestLogOfDestroyedPeerWaitsForDataSync(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: shortLogs})
	leader, s := c.Elect(1), c.Store(3)
	s.HoldJobs = simstore.Is[store.SyncData]
	putMany(leader, 40)
	c.Tick(3)
	change(leader, removeNode, storetest.Peer(1, 3))
	c.Tick(destroyTicks)

	// The first sync is for a log compaction and started before the removal. The log must be kept
	// until the second sync completes.
	for range 2 {
		require.Len(t, s.Jobs, 1)
		require.Len(t, logs(s), 1)
		s.Jobs[0].Finish()
		c.Run()
	}
	assert.Empty(t, logs(s))
}

// A crash may restore a snapshot's install record after its peer was destroyed. The snapshot is
// installed only if it is for a newer peer.
func TestSnapshotOfDestroyedPeerIsNotInstalled(t *testing.T) {
	// With later = 0, the snapshot is for the destroyed peer, and nothing may remain after the
	// restart. With later = 1, the snapshot is for the next peer id, and the store must have one
	// peer, one job and one log.
	for _, later := range []int{0, 1} {
		c := storetest.New(t, storetest.Options{Extra: 1})
		s := c.Store(4)
		destroyed := storetest.Peer(1, 4)
		receiver := region.Peer{ID: destroyed.ID + uint64(later), StoreID: 4}
		r := c.Region(1)
		r.Peers = append(r.Peers, receiver)
		header := snapshot.Header{
			ClusterID: storetest.ClusterID,
			RegionID:  1,
			From:      storetest.Peer(1, 1),
			To:        receiver,
			Region:    r,
			Position:  raftlog.Position{Index: 9, Term: 6},
			Term:      6,
		}

		// Set up the post-crash state: an install record in the log and a tombstone in the data.
		encoded, err := snapshot.EncodeHeader(header)
		require.NoError(t, err)
		var log raftlog.Batch
		log.Create(1, raftlog.Position{}, raft.HardState{})
		log.Install(1, header.Position, raftlog.Install{File: "gone", Header: encoded})
		require.NoError(t, s.Log.Write(&log, engine.Synced))
		var data engine.Batch
		replica.PutRecord(&data, &replica.Record{Peer: destroyed, Region: r, Tombstone: true})
		require.NoError(t, s.Data.Write(&data, engine.Synced))

		s.HoldJobs = simstore.Is[store.Install]
		s.Restart(storetest.LoseUnsynced)
		c.Run()
		assert.Equal(t, later, s.Core.Stats().Peers)
		assert.Len(t, s.Jobs, later)
		assert.Len(t, logs(s), later)
	}
}

// A peer that missed its own removal notices that it has no leader. It is destroyed when the
// scheduler's state for the region proves the removal. Each case is a way to miss a removal.
func TestSilentPeerLearnsOfItsRemoval(t *testing.T) {
	for name, miss := range map[string]func(leader, s *storetest.Store){
		"it was isolated": func(leader, s *storetest.Store) {
			change(leader, addNode, storetest.Peer(1, 4))
			leader.Cluster.Tick(5)
			leader.Cluster.Isolate(s)
			change(leader, removeNode, storetest.Peer(1, 4))
		},
		"it was down": func(leader, s *storetest.Store) {
			change(leader, addNode, storetest.Peer(1, 4))
			leader.Cluster.Tick(5)
			s.Crash(storetest.LoseUnsynced)
			change(leader, removeNode, storetest.Peer(1, 4))
			leader.Cluster.Tick(2)
			s.Start()
		},
		"it was installing its first snapshot": func(leader, s *storetest.Store) {
			s.HoldJobs = simstore.Is[store.Install]
			change(leader, addLearner, storetest.Peer(1, 4))
			leader.Cluster.Tick(5)
			require.Len(t, s.Jobs, 1)
			leader.Cluster.Isolate(s)
			change(leader, removeNode, storetest.Peer(1, 4))
			leader.Cluster.Tick(2)
			s.Jobs[0].Finish()
		},
		"it has never got a snapshot": func(leader, s *storetest.Store) {
			leader.Cluster.Network = storetest.DropTypes(raft.MsgSnap)
			change(leader, addLearner, storetest.Peer(1, 4))
			leader.Cluster.Tick(5)
			require.Equal(t, 1, s.Core.Stats().Peers)
			change(leader, removeNode, storetest.Peer(1, 4))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := storetest.New(t, storetest.Options{Extra: 1})
			leader, s := c.Elect(1), c.Store(4)
			putMany(leader, 5)
			before := leader.View().Region // from before the peer was added, so it proves nothing
			miss(leader, s)
			c.Tick(2)
			c.Heal()
			c.Tick(leaderlessTicks)
			require.True(t, s.View().Leaderless)
			s.Deliver(store.CurrentRegion{Region: before})
			c.Run()
			assert.Equal(t, 1, s.Core.Stats().Peers, "the scheduler has not heard of the peer yet")
			s.Deliver(store.CurrentRegion{Region: leader.View().Region})
			c.Tick(1)
			assert.Zero(t, s.Core.Stats().Peers)
			assert.Empty(t, s.Pairs())
			assert.Empty(t, logs(s))
		})
	}
}

// A snapshot creates the peer, as it would after a store restart. In the same turn, the scheduler
// describes the region as it was before the peer was added.
func TestOldDescriptionDoesNotRemoveAPeerThatASnapshotHasCreated(t *testing.T) {
	c := storetest.New(t, storetest.Options{Extra: 1})
	s := c.Store(4)
	header := c.SnapshotHeader(1, 4, raftlog.Position{Index: 20, Term: 6})
	before := header.Region
	header.Region.Epoch.ConfVer++
	header.Region.Peers = append(header.Region.Peers, header.To)
	header.ConfState.Learners = []uint64{header.To.ID}

	s.ReceiveSnapshot(header, storetest.PutBatch("a", "1"))
	s.Deliver(store.CurrentRegion{Region: before})
	c.Run()
	assert.False(t, s.View().Removed)
	assert.Equal(t, "1", s.Get("a"))
}

// A leader that doesn't check its quorum (raft.Config.DisableCheckQuorum) leads forever if it
// misses its removal.
func TestRemovedLeaderLearnsOfItsRemoval(t *testing.T) {
	c := storetest.New(t, storetest.Options{Config: func(cfg *store.Config) { cfg.Raft.DisableCheckQuorum = true }})
	old := c.Elect(1)
	old.MustPut("a", "1")
	c.Isolate(old)
	put := old.Put("a", "2")
	c.Run()
	next := c.Elect(2)
	change(next, removeNode, storetest.Peer(1, 1))
	c.Heal()
	old.Cancel(put)
	c.Tick(leaderlessTicks)
	c.MustWait(put, "the old leader hears from no member")
	old.Deliver(store.CurrentRegion{Region: next.View().Region})
	c.Tick(1)
	assert.ErrorAs(t, put.Err(), new(*region.UndeterminedError))
	assert.Empty(t, old.Pairs())
}

// Store 3 has had no leader for a long time, and the region's membership has since changed. But its
// peer is still a member, so the scheduler's state for the region must not destroy it.
func TestSilentMemberStays(t *testing.T) {
	c := storetest.New(t, storetest.Options{})
	leader, s := c.Elect(1), c.Store(3)
	putMany(leader, 5)
	c.Isolate(s)
	change(leader, removeNode, storetest.Peer(1, 2))
	c.Tick(leaderlessTicks)
	require.True(t, s.View().Leaderless)
	s.Deliver(store.CurrentRegion{Region: leader.View().Region})
	c.Heal()
	c.Tick(40)
	assert.False(t, s.View().Leaderless)
	assert.Equal(t, leader.Pairs(), s.Pairs())
}
