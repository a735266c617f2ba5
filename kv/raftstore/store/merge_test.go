// Region merges: cancellation, and stores that miss a merge. labs/tests/3bc tests the protocol.

package store_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// newMergeCluster returns a cluster with regions 1 ["", "b") and 2 ["b", end), each holding one
// pair and led by store 1. If options asks for more regions, they divide up the keys from "b"
// onward.
func newMergeCluster(t *testing.T, options storetest.Options) (*storetest.Cluster, *storetest.Store) {
	options.Regions = max(options.Regions, 2)
	c := storetest.New(t, options)
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	leader.MustPut("b", "2")
	c.Tick(1)
	return c, leader
}

// Region 2 is merged into region 1, which store 3 leads. Only the source's peer on store 3 can make
// that leader propose CommitMerge, and this peer initially misses PrepareMerge. A snapshot can't
// carry the merge state, so the source's leader must keep PrepareMerge in its log even though the
// log is too long.
func TestFrozenRegionKeepsItsLog(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{Config: func(cfg *store.Config) {
		cfg.Limits.CompactEntries = 2
		cfg.Limits.MaxLagEntries = 1
	}})
	c.MustSucceed(leader.TransferLeader(c.Store(3), 1))
	c.Tick(1)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 2 && m.To.StoreID == 3 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	merge := leader.Merge(2, 1)
	for range 3 {
		leader.Put("b", "behind PrepareMerge")
	}
	c.Run()
	c.Tick(5)
	c.Heal()
	c.Tick(5)
	assert.True(t, merge.OK(), "%v", merge)
}

// Region 2 is the source of the first merge, which changes its epoch. The second merge targets
// region 2, so it is rolled back.
func TestMergeOnSingleStoreIsRolledBack(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{Stores: 1, Regions: 3})
	first, second := leader.Merge(2, 1), leader.Merge(3, 2)
	c.Run()
	c.Tick(2)
	assert.True(t, first.OK(), "%v", first)
	assert.ErrorAs(t, second.Err(), new(*region.EpochNotMatchError))
}

func TestMergeIntoUnknownRegionIsRefused(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{})
	merge := leader.Merge(1, 9)
	c.Run()
	assert.ErrorIs(t, merge.Err(), store.ErrBadMerge)
}

// Region 2 is being merged into region 1, so it would be gone before it could take over region 3.
func TestMergeIntoRegionThatIsBeingMergedIsRefused(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 3})
	leader := c.Elect(1)
	c.Tick(1)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 1 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	first := leader.Merge(2, 1)
	c.Run()
	c.MustWait(first, "region 1 has no quorum")
	second := leader.Merge(3, 2)
	c.Run()
	assert.ErrorAs(t, second.Err(), new(*region.BusyError))
	c.Heal()
	c.Tick(2)
	assert.Equal(t, map[uint64]string{1: `["", "c")`, 3: `["c", end)`}, ranges(leader))
}

// withLearners returns a cluster in which the given region's only voter is on store 1.
func withLearners(t *testing.T, regionID uint64) (*storetest.Cluster, *storetest.Store) {
	c, s1 := newMergeCluster(t, storetest.Options{})
	c.MustSucceed(s1.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(regionID, 2), regionID))
	c.MustSucceed(s1.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(regionID, 3), regionID))
	c.Tick(1)
	return c, s1
}

// The target leaves store 1, which learns of this only from the scheduler. So only stores 2 and 3
// could prove that the merge has failed, and their learners can't propose a rollback. The merge
// must not begin.
func TestSourceWithLearnersIsNotFrozenForGood(t *testing.T) {
	c, s1 := withLearners(t, 2)
	s2 := c.Store(2)
	c.MustSucceed(s1.TransferLeader(s2, 1))
	c.Tick(1)
	c.Isolate(s1)
	c.MustSucceed(s2.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 1), 1))
	s1.Merge(2, 1)
	c.Run()
	s1.Deliver(store.CurrentRegion{Region: s2.View(1).Region})
	c.Run()
	require.True(t, s1.View(1).Removed)

	c.Heal()
	c.Tick(300)
	s1.MustPut("b", "served")
}

func TestMergeWaitsUntilTheSourceHasTheTargetsVoters(t *testing.T) {
	c, s1 := withLearners(t, 2)
	for _, id := range []uint64{2, 3} {
		merge := s1.Merge(2, 1)
		c.Run()
		require.ErrorAs(t, merge.Err(), new(*region.BusyError))
		assert.ErrorContains(t, merge.Err(), fmt.Sprintf("store %d must become a voter", id))
		c.MustSucceed(s1.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(2, id), 2))
	}
	c.MustSucceed(s1.Merge(2, 1))
}

func TestTargetMayHaveLearnersWhereTheSourceHasVoters(t *testing.T) {
	c, s1 := withLearners(t, 1)
	c.MustSucceed(s1.Merge(2, 1))
}

// frozenWithoutTarget sets up the third outage listed in the fault model. The target changes and
// leaves stores 2 and 3 while the source is cut off. Store 3 never learns of the change, store 2
// forgets it, and store 1 is down, so no store can prove that the merge has failed.
func frozenWithoutTarget(t *testing.T) *storetest.Cluster {
	c, s1 := newMergeCluster(t, storetest.Options{Extra: 2, Config: func(cfg *store.Config) {
		// With the default, which is constant, the same two stores would take turns as leader.
		cfg.Rand = rand.New(rand.NewPCG(1, cfg.StoreID))
	}})
	change := func(kind raft.ConfChangeType, peer region.Peer) {
		c.MustSucceed(s1.ChangePeer(kind, peer, 1))
		c.Tick(3)
		tellStores(c)
	}
	prepare := s1.Applied(2).Index + 1
	c.Network = func(m *replica.Message) storetest.Delivery {
		sourceIsCutOff := m.RegionID == 2 && s1.Applied(2).Index >= prepare
		targetToStore3 := m.RegionID == 1 && m.To.StoreID == 3
		snapshotToStore2 := m.Raft.Type == raft.MsgSnap && m.To.StoreID == 2
		if sourceIsCutOff || targetToStore3 || snapshotToStore2 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	s1.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 4), 1)
	s1.Merge(2, 1)
	c.Tick(3)
	change(raft.ConfChangeAddNode, storetest.Peer(1, 4))
	change(raft.ConfChangeRemoveNode, storetest.Peer(1, 3))
	change(raft.ConfChangeAddNode, storetest.Peer(1, 5))
	change(raft.ConfChangeRemoveNode, storetest.Peer(1, 2))

	// The tombstone of a peer without data replaces the one that held the target's new epoch.
	change(raft.ConfChangeAddLearner, region.Peer{ID: 100, StoreID: 2})
	change(raft.ConfChangeRemoveNode, region.Peer{ID: 100, StoreID: 2})
	s1.Crash(storetest.KeepAll)
	c.Heal()
	c.Tick(300)
	put := leaderOfKey(c, "b").Put("bb", "refused")
	c.Run()
	require.ErrorContains(t, put.Err(), "being merged", "the outage is gone: update the fault model")
	return c
}

func TestFrozenSourceServesWhenAStoreWithItsTargetReturns(t *testing.T) {
	c := frozenWithoutTarget(t)
	c.Store(1).Start()
	c.Tick(60)
	leaderOfKey(c, "b").MustPut("bb", "served")
}

func TestFrozenSourceServesWhenItsTargetReturnsToOneOfItsStores(t *testing.T) {
	c := frozenWithoutTarget(t)
	c.MustSucceed(leaderOfKey(c, "a").ChangePeer(raft.ConfChangeAddLearner, region.Peer{ID: 101, StoreID: 2}, 1))
	c.Tick(60)
	leaderOfKey(c, "b").MustPut("bb", "served")
}

func TestRecoveryLosesNothingOfAFrozenSourceWithoutItsTarget(t *testing.T) {
	c := frozenWithoutTarget(t)
	plan := recoverStores(t, c.Stores[1:]...)
	require.Len(t, plan.Rebuild, 1)
	assert.Equal(t, `["b", end)`, plan.Rebuild[0].Range.String())
	assert.Equal(t, "2", c.Store(plan.Rebuild[0].StoreID).Get("b"))
}

// A store that is cut off never sees the merge finish. "Busy" would keep its clients there forever.
func TestFrozenPeerThatDoesNotLeadSendsClientsAway(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{})
	c.Network = dropRegion(1)
	leader.Merge(2, 1)
	c.Run()
	atLeader, atFollower := leader.Read("b"), c.Store(2).Read("b")
	c.Run()
	require.ErrorAs(t, atLeader.Err(), new(*region.BusyError))
	assert.ErrorAs(t, atFollower.Err(), new(*region.NotLeaderError))

	c.Isolate(leader)
	c.Tick(30) // the leader steps down
	read, put := leader.Read("b"), leader.Put("b", "3")
	c.Run()
	assert.ErrorAs(t, read.Err(), new(*region.NotLeaderError))
	assert.ErrorAs(t, put.Err(), new(*region.NotLeaderError))
}

// The target may take a long time to commit the merge, so a cancelled request doesn't wait for the
// outcome.
func TestCancelledMergeIsAnsweredAtOnce(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{})
	c.Network = dropRegion(1)
	merge := leader.Merge(2, 1)
	c.Run()
	c.MustWait(merge, "region 1 has no quorum")
	leader.Cancel(merge, 2)
	c.Run()
	assert.ErrorAs(t, merge.Err(), new(*region.UndeterminedError))
}

// The target compacts CommitMerge out of its log before store 3 has received it.
func TestSnapshotReplacesMerge(t *testing.T) {
	for _, splitAgain := range []bool{false, true} {
		for _, keep := range storetest.Keeps {
			c, leader := newMergeCluster(t, storetest.Options{Config: shortLogs})
			late := c.Store(3)
			c.Isolate(late)
			c.MustSucceed(leader.Merge(2, 1))
			if splitAgain {
				c.MustSucceed(leader.Split(1, "b"))
			}
			for range 60 {
				leader.MustPut("a", "3")
				leader.MustPut("c", "3")
			}
			c.Tick(3)
			c.Heal()
			c.Tick(2)
			late.Restart(keep)
			c.Tick(20)
			assert.NotZero(t, leader.Core.Stats().SnapshotsSent)
			requireWhole(t, c)
		}
	}
}

// Store 3 misses a merge and then a split that gives the source's keys to another region. The
// scheduler reports that the source is gone. Store 3 must still end up with all regions and their
// data.
func TestLateStoreCatchesUpAfterTheSourceIsReportedGone(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{Regions: 3})
	late := c.Store(3)
	c.Isolate(late)
	c.MustSucceed(leader.Merge(2, 1))
	c.MustSucceed(leader.Split(1, "b")) // creates region 4, with the keys of region 2
	c.Tick(leaderlessTicks)
	require.True(t, late.View(2).Leaderless)
	late.Deliver(store.UnknownRegion{RegionID: 2, Holders: []region.Region{leader.View(4).Region}})
	c.Heal()
	c.Tick(20)
	assert.Equal(t, map[uint64]string{1: `["", "b")`, 3: `["c", end)`, 4: `["b", "c")`}, ranges(late))
	assert.Equal(t, "default: a=1 b=2", late.Pairs())
}

// The target's peer must catch up with the merge even if the source's keys have since moved to
// other stores.
func TestTargetCatchesUpAfterTheKeysOfTheSourceHaveMovedOn(t *testing.T) {
	c, leader := newMergeCluster(t, storetest.Options{Regions: 3})
	late := c.Store(3)
	c.Isolate(late)
	c.MustSucceed(leader.Merge(2, 1))
	c.MustSucceed(leader.Split(1, "b")) // creates region 4, with the keys of region 2
	c.Tick(leaderlessTicks)
	holder := leader.View(4).Region
	holder.Peers = holder.Peers[:2] // as if region 4 had left store 3
	late.Deliver(store.UnknownRegion{RegionID: 2, Holders: []region.Region{holder}})
	c.Heal()
	c.Tick(20)
	assert.Equal(t, `["", "b")`, ranges(late)[1])
}

// Store 3 has missed a merge and receives a snapshot of the target, which replaces the source. The
// store crashes before each of its effects, one per run.
func TestCrashWhileSnapshotReplacesMerge(t *testing.T) {
	create := func() (*storetest.Cluster, *storetest.Store) {
		c, leader := newMergeCluster(t, storetest.Options{Config: shortLogs})
		c.Isolate(c.Store(3))
		c.MustSucceed(leader.Merge(2, 1))
		for range 60 {
			leader.MustPut("b", "1")
		}
		c.Tick(3)
		return c, c.Store(3)
	}
	run := func(c *storetest.Cluster, s *storetest.Store) {
		c.Heal()
		c.Tick(5)
	}
	afterCrash := func(c *storetest.Cluster, s *storetest.Store) {
		c.Tick(60)
		requireWhole(t, c)
		require.Equal(t, "1", s.Get("b"))
	}
	storetest.EachCrash(create, run, afterCrash)
}
