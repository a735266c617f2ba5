// Proposing and applying membership changes.
//
// storetest.Peer(r, s) is region r's peer on store s. Its id is 10*r+s, so peer 14 is region 1's
// peer on store 4. An epoch is written as ConfVer/Version, and a log position as index/term. A
// bootstrapped region has epoch 1/1, and its log ends at 5/5.

package stage3ba_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The leader refuses each of these changes without proposing anything. The region has peers 11, 12
// and 13, and peer 11 is the leader.
func TestImpossibleChangesAreRefused(t *testing.T) {
	c := newCluster(t, possible, storetest.Options{})
	leader := c.Elect(1)
	last := leader.LogState().Last
	for _, tt := range []struct {
		name string
		kind raft.ConfChangeType
		peer region.Peer
	}{
		{"removing the leader", removeNode, storetest.Peer(1, 1)},
		{"making the leader a learner", addLearner, storetest.Peer(1, 1)},
		{"adding the leader again", addNode, storetest.Peer(1, 1)},
		{"removing a peer that isn't a member", removeNode, storetest.Peer(1, 4)},
		{"removing a member with the wrong id", removeNode, region.Peer{ID: 99, StoreID: 2}},
		{"removing a member from the wrong store", removeNode, region.Peer{ID: 12, StoreID: 3}},
		{"a second peer on store 2", addNode, region.Peer{ID: 99, StoreID: 2}},
		{"a second peer on store 2, as a learner", addLearner, region.Peer{ID: 99, StoreID: 2}},
		{"a second peer on the leader's store", addNode, region.Peer{ID: 99, StoreID: 1}},
		{"moving peer 12 to store 4", addNode, region.Peer{ID: 12, StoreID: 4}},
		{"a peer without an id", addNode, region.Peer{StoreID: 4}},
		{"a peer without a store", addNode, region.Peer{ID: 99}},
	} {
		r := leader.ChangePeer(tt.kind, tt.peer)
		c.Run()
		c.Check(errors.Is(r.Err(), raft.ErrBadConfChange), tt.name+" fails with raft.ErrBadConfChange", "%s", r)
		c.Check(leader.LogState().Last == last, "the leader proposes nothing", "its log ends at %s",
			storetest.FormatPosition(leader.LogState().Last))
	}
}

// The test makes five changes in sequence. After each one, every member must publish and record the
// same region.
func TestChangesReachAllReplicas(t *testing.T) {
	c := newCluster(t, sameEverywhere, storetest.Options{Extra: 2})
	leader := c.Elect(1)
	leader.MustPut("k", "v")
	newOnStore2 := region.Peer{ID: 99, StoreID: 2}
	for i, tt := range []struct {
		name             string
		kind             raft.ConfChangeType
		peer             region.Peer
		members          string
		voters, learners []uint64
	}{
		{"a learner is added", addLearner, storetest.Peer(1, 4),
			"11 on store 1, 12 on store 2, 13 on store 3, 14 on store 4",
			[]uint64{11, 12, 13}, []uint64{14}},
		{"the learner is promoted", addNode, storetest.Peer(1, 4),
			"11 on store 1, 12 on store 2, 13 on store 3, 14 on store 4",
			[]uint64{11, 12, 13, 14}, nil},
		{"a voter becomes a learner", addLearner, storetest.Peer(1, 3),
			"11 on store 1, 12 on store 2, 13 on store 3, 14 on store 4",
			[]uint64{11, 12, 14}, []uint64{13}},
		{"a voter is removed", removeNode, storetest.Peer(1, 2), "11 on store 1, 13 on store 3, 14 on store 4",
			[]uint64{11, 14}, []uint64{13}},
		{"store 2 gets another peer", addNode, newOnStore2,
			"11 on store 1, 13 on store 3, 14 on store 4, 99 on store 2",
			[]uint64{11, 14, 99}, []uint64{13}},
	} {
		c.Logf("%s", tt.name)
		change(leader, tt.kind, tt.peer)
		c.Tick(destroyTicks)

		changesSoFar := uint64(i) + 1
		epoch := region.Epoch{ConfVer: 1 + changesSoFar, Version: 1}
		r := leader.View().Region
		c.Check(members(r) == tt.members, "the members are "+tt.members, "%s", members(r))
		for _, p := range r.Peers {
			s := c.Store(p.StoreID)
			v, rec := s.View(), record(s)
			if v.Peer != p {
				c.Rule = explain.NoRule // the store's earlier peer is in the way
			}
			c.Check(v.Region.Epoch == epoch && members(v.Region) == tt.members,
				fmt.Sprintf("store %d publishes epoch %v and the same members", s.ID, epoch), "%v: %s",
				v.Region.Epoch, members(v.Region))
			c.Check(v.Peer == p, fmt.Sprintf("store %d has peer %v", s.ID, p), "%v", v.Peer)
			c.Check(rec.Region.Epoch == epoch && members(rec.Region) == tt.members && rec.Peer == p,
				fmt.Sprintf("the record on store %d has epoch %v, the same members and peer %v", s.ID, epoch, p), "%+v",
				rec)
			c.Check(slices.Equal(rec.ConfState.Voters, tt.voters) && slices.Equal(rec.ConfState.Learners, tt.learners),
				fmt.Sprintf("the record on store %d has voters %v and learners %v", s.ID, tt.voters, tt.learners),
				"%+v", rec.ConfState)
			c.Check(s.Get("k") == "v", fmt.Sprintf("store %d has the data", s.ID), "k=%s", s.Get("k"))
		}
	}
}

// Views, records and messages share the Region.Peers slice, so a change must build a new slice
// instead of modifying the old one.
func TestPublishedRegionNeverChanges(t *testing.T) {
	c := newCluster(t, explain.NoRule, storetest.Options{})
	leader := c.Elect(1)
	for _, tt := range []struct {
		kind raft.ConfChangeType
		peer region.Peer
	}{
		{removeNode, storetest.Peer(1, 2)},
		{addLearner, storetest.Peer(1, 4)},
		{addNode, storetest.Peer(1, 4)},
		{addLearner, storetest.Peer(1, 5)},
	} {
		before := leader.View().Region
		want := slices.Clone(before.Peers)
		change(leader, tt.kind, tt.peer)
		c.Check(slices.Equal(before.Peers, want),
			fmt.Sprintf("the previously published region still has peers %v", want),
			"%v", before.Peers)
	}
}

// Store 2 crashes before each of its effects in turn. Afterwards, the region's on-disk record
// includes the change if and only if the change's entry has been applied.
func TestChangeAndPositionAreOneBatch(t *testing.T) {
	create := func() (*storetest.Cluster, *storetest.Store) {
		c := newCluster(t, recorded, storetest.Options{})
		c.Elect(1)
		c.Tick(1)
		return c, c.Store(2)
	}
	run := func(c *storetest.Cluster, s *storetest.Store) {
		change(c.Store(1), addLearner, storetest.Peer(1, 4))
		c.Tick(2)
	}
	afterCrash := func(c *storetest.Cluster, s *storetest.Store) {
		index := changeEntry(c.Store(1)).Index
		check := func() {
			changeRecorded := record(s).Region.Epoch.ConfVer == 2
			applied := s.Applied().Index
			c.Check(changeRecorded == (applied >= index),
				fmt.Sprintf("store 2 has recorded the change if and only if it has applied entry %d", index),
				"it has applied %d, and its record has epoch %v", applied, record(s).Region.Epoch)
			hasLearner := slices.Equal(record(s).ConfState.Learners, []uint64{14})
			c.Check(hasLearner == changeRecorded,
				"the region and the configuration are recorded together",
				"%+v", record(s))
		}
		check()
		c.Tick(60)
		check()
		c.Check(s.View().Region.Epoch.ConfVer == 2, "store 2 applies the change after its restart", "%s", s)
	}
	storetest.EachCrash(create, run, afterCrash)
}

// changeEntry returns the last membership change in a store's log.
func changeEntry(s *storetest.Store) raft.Entry {
	s.Cluster.T.Helper()
	entries := s.Entries()
	for i := len(entries) - 1; i >= 0; i-- {
		if entries[i].Type == raft.EntryConfChange {
			return entries[i]
		}
	}
	s.Cluster.Fail(fmt.Sprintf("store %d's log has a membership change", s.ID), "it has none")
	return raft.Entry{}
}

// changeData returns the entry data that a leader on store 2 proposes for a change at epoch 1/1.
func changeData(t *testing.T, kind raft.ConfChangeType, peer region.Peer) []byte {
	t.Helper()
	c := newCluster(t, oneWins, storetest.Options{})
	leader := c.Elect(2)
	change(leader, kind, peer)
	return changeEntry(leader).Data
}

// deliverEntries delivers an append from store 1, the leader of term 6, to a follower whose log
// ends at 5/5. The append contains the leader's empty entry at index 6, followed by one entry per
// change, starting at index 7. All the entries are committed.
func deliverEntries(c *storetest.Cluster, s *storetest.Store, changes ...[]byte) {
	c.T.Helper()
	entries := []raft.Entry{{Index: 6, Term: 6}}
	for i, data := range changes {
		entries = append(entries, raft.Entry{Index: uint64(7 + i), Term: 6, Type: raft.EntryConfChange, Data: data})
	}
	m := storetest.Message(1, s.ID, raft.Message{
		Type:    raft.MsgApp,
		Term:    6,
		Index:   5,
		LogTerm: 5,
		Commit:  uint64(6 + len(changes)),
		Entries: entries,
	})
	c.Logf("%s", storetest.FormatMessage(&m))
	c.Deliver(m)
	c.Run()
}

// The log contains three changes, all proposed at epoch 1/1. The first increments ConfVer, so the
// other two must have no effect.
func TestChangeOfAnotherEpochChangesNothing(t *testing.T) {
	add := changeData(t, addNode, storetest.Peer(1, 4))
	remove := changeData(t, removeNode, storetest.Peer(1, 3))
	c := newCluster(t, oneWins, storetest.Options{})
	c.Network = storetest.DropAll
	s := c.Store(2)
	c.Logf("entry 7 adds peer 14, entry 8 does the same, entry 9 removes peer 13. All were proposed at epoch 1/1")
	deliverEntries(c, s, add, add, remove)
	c.Check(s.Applied().Index == 9, "store 2 applies up to 9", "it applies up to %d", s.Applied().Index)
	const want = "11 on store 1, 12 on store 2, 13 on store 3, 14 on store 4"
	for _, r := range []region.Region{s.View().Region, record(s).Region} {
		c.Check(r.Epoch == (region.Epoch{ConfVer: 2, Version: 1}) && members(r) == want,
			"only entry 7 has an effect: epoch 2/1, members "+want, "epoch %v, members %s", r.Epoch, members(r))
	}
	c.Check(slices.Equal(record(s).ConfState.Voters, []uint64{11, 12, 13, 14}), "the voters are 11, 12, 13 and 14",
		"%v", record(s).ConfState.Voters)
}

// A split doesn't affect membership, so a change proposed at a different Version still applies.
func TestChangeOfAnotherVersionIsApplied(t *testing.T) {
	// The first cluster is only used to produce the entry: a change proposed after a split.
	c := newCluster(t, explain.NoRule, storetest.Options{})
	leader := c.Elect(2)
	c.MustSucceed(leader.Split(1, "g"))
	change(leader, addNode, storetest.Peer(1, 4))
	add := changeEntry(leader).Data

	c = newCluster(t, oneWins, storetest.Options{})
	c.Network = storetest.DropAll
	s := c.Store(2)
	c.Logf("entry 7 adds peer 14. It was proposed at epoch 1/2")
	deliverEntries(c, s, add)
	got := s.View().Region
	c.Check(got.Epoch.ConfVer == 2 && len(got.Peers) == 4, "region 1, at epoch 1/1, adds peer 14",
		"epoch %v, members %s", got.Epoch, members(got))
}

// A region can't lose its last voter. Raft refuses the change on every replica.
func TestChangeThatRaftRefusesChangesNothing(t *testing.T) {
	remove := changeData(t, removeNode, storetest.Peer(1, 1))
	c := newCluster(t, oneWins, storetest.Options{Stores: 1})
	s := c.Store(1)
	c.Logf("the log of store 1, the only voter, has an entry that removes it")
	var b raftlog.Batch
	b.Append(1, []raft.Entry{{Index: 6, Term: 6}, {Index: 7, Term: 6, Type: raft.EntryConfChange, Data: remove}})
	b.SetHard(1, raft.HardState{Term: 6, Commit: 7})
	c.Must("writing the log", s.Log.Write(&b, engine.Synced))
	s.Restart(storetest.LoseUnsynced)
	c.WaitForLeader()
	c.Check(s.View().Region.Epoch.ConfVer == 1 && members(s.View().Region) == "11 on store 1",
		"region 1 keeps epoch 1/1 and its member",
		"epoch %v, members %s", s.View().Region.Epoch, members(s.View().Region))
	s.MustPut("k", "v")
}

// The log contains a membership change that can't be decoded. A correct leader never proposes such
// an entry. The store must stop: if this replica skipped the entry, the replicas would disagree
// about the membership.
func TestCorruptChangeStopsStore(t *testing.T) {
	data := changeData(t, removeNode, storetest.Peer(1, 3))
	c := newCluster(t, sameEverywhere, storetest.Options{})
	c.Network = storetest.DropAll
	s := c.Store(2)
	c.Logf("store 2's log has a membership change with a flipped bit")
	data[len(data)-6] ^= 1 // a bit in the change's Context, which is at the end of the data
	var b raftlog.Batch
	b.Append(1, []raft.Entry{{Index: 6, Term: 6}, {Index: 7, Term: 6, Type: raft.EntryConfChange, Data: data}})
	b.SetHard(1, raft.HardState{Term: 6, Commit: 7})
	c.Must("writing the log", s.Log.Write(&b, engine.Synced))
	s.MayFail = true
	s.Restart(storetest.LoseUnsynced)
	c.Run()
	c.Check(s.Stopped && errors.Is(s.Err, replica.ErrCorrupt), "store 2 stops with replica.ErrCorrupt",
		"stopped: %t, error: %v", s.Stopped, s.Err)
}

// The empty change that leaves a joint configuration doesn't name a member, so it changes Raft's
// configuration but not the region's peers or epoch.
func TestLeavingJointConfigurationKeepsRegion(t *testing.T) {
	c := newCluster(t, sameEverywhere, storetest.Options{})
	leader := c.Elect(1)
	change(leader, addLearner, storetest.Peer(1, 4))
	c.MustSucceed(leader.ReplaceVoter(3, 4))
	rec := record(leader)
	c.Check(rec.Region.Epoch.ConfVer == 3 && len(rec.Region.Peers) == 4,
		"the region has four peers and ConfVer 3: leaving the joint configuration doesn't change it",
		"epoch %v, members %s", rec.Region.Epoch, members(rec.Region))
	c.Check(len(rec.ConfState.VotersOutgoing) == 0 && slices.Contains(rec.ConfState.Voters, 14),
		"the recorded configuration is no longer joint, and peer 14 is a voter", "%+v", rec.ConfState)
}

// Two operators each request a change at epoch 1/1. The first change advances the epoch, so the
// leader refuses the second.
func TestChangeWithStaleEpochIsRefused(t *testing.T) {
	c := newCluster(t, possible, storetest.Options{})
	leader := c.Elect(1)
	stale := leader.Context()
	stale.Epoch = leader.View().Region.Epoch
	change(leader, addLearner, storetest.Peer(1, 4))
	r := leader.Request("add peer 15 at epoch 1/1", func(id uint64) store.Event {
		return store.ChangePeer{ID: id, RequestContext: stale, Type: addNode, Peer: storetest.Peer(1, 5)}
	})
	c.Run()
	_, ok := storetest.ErrorAs[*region.EpochNotMatchError](r)
	c.Check(ok && len(leader.View().Region.Peers) == 4, "the second request fails with EpochNotMatchError", "%s", r)
}
