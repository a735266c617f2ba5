// Peers whose regions were merged away while their store was lagging.

package store_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

func TestTargetThatLacksItsSourceGetsASnapshot(t *testing.T) {
	c, s1 := withoutSourceOnStore3(t)
	s3 := c.Store(3)
	c.Heal()
	c.Tick(100)
	assert.False(t, s3.View(1).Removed)
	assert.Equal(t, s1.Pairs(), s3.Pairs())
}

// Store 2 is down, so every write needs store 3's acknowledgement. The target's peer on store 3
// must get its snapshot even though the writes never pause.
func TestTargetThatLacksItsSourceGetsASnapshotWhileItIsNeededForEachWrite(t *testing.T) {
	c, s1 := withoutSourceOnStore3(t)
	c.Store(2).Crash(storetest.KeepAll)
	c.Heal()
	var last *storetest.Request
	for range 150 {
		last = s1.Put("a", "new")
		c.Tick(1)
	}
	c.MustSucceed(last)
	assert.Equal(t, "new", c.Store(3).Get("a"))
}

// rememberedMerges is the number of recent sources a region lists.
const rememberedMerges = 1024

// forgetMerges makes a store's region look as if it had absorbed more regions; merges says how
// many. Afterwards, the region no longer lists the source of the test's own merge.
func forgetMerges(t *testing.T, s *storetest.Store, regionID, merges uint64) {
	s.Crash(storetest.KeepAll)
	s.Start()
	data, err := s.Data.Snapshot()
	require.NoError(t, err)
	rec, _, err := replica.ReadRecord(data, regionID)
	require.NoError(t, err)
	require.NoError(t, data.Close())
	rec.Region.Merged = nil
	for id := range min(merges, rememberedMerges) {
		rec.Region.Merged = append(rec.Region.Merged, 1000+id) // ids that no real region uses
	}
	rec.Region.Epoch.Version += merges
	var b engine.Batch
	replica.PutRecord(&b, &rec)
	require.NoError(t, s.Data.Write(&b, engine.Synced))
	s.Crash(storetest.KeepAll)
	s.Start()
}

// Store 3 misses the merge of region 2 into region 1. Region 1's snapshot no longer names region 2,
// so store 3 refuses it because of the overlap. The scheduler's report resolves this.
func TestSnapshotReplacesASourceThatItsRegionHasForgotten(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 2, Config: tinyLogs})
	s1, s3 := c.Elect(1), c.Store(3)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.To.StoreID == 3 && m.RegionID == 1 {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.MustSucceed(s1.Merge(2, 1))
	fill(c, s1, "a")
	forgetMerges(t, s1, 1, 2000)
	forgetMerges(t, c.Store(2), 1, 2000)
	c.Heal()
	c.Tick(150)
	require.Positive(t, s3.Core.Stats().Refused[replica.Overlap])

	s3.Deliver(store.UnknownRegion{RegionID: 2, Holders: []region.Region{c.Region(1)}})
	c.Tick(50)
	assert.Equal(t, s1.Pairs(), s3.Pairs())
}

// If the target has forgotten some of its sources, the merge may have been committed. An
// unresponsive store may then have destroyed its source peer, so the rollback must wait for that
// store.
func TestMergeThatTheTargetMayHaveForgottenIsRolledBackOnlyIfAllPeersRespond(t *testing.T) {
	for _, merges := range []uint64{rememberedMerges, rememberedMerges + 1} {
		c := storetest.New(t, storetest.Options{Regions: 2})
		s1 := c.Elect(1)
		c.Network = func(m *replica.Message) storetest.Delivery {
			if m.RegionID == 1 {
				return storetest.Drop
			}
			return storetest.Deliver
		}
		s1.Merge(2, 1)
		c.Tick(5)
		frozen := c.Region(2).Epoch
		for _, s := range c.Stores {
			forgetMerges(t, s, 1, merges)
		}
		c.Isolate(c.Store(3))
		c.Tick(150)
		remembersAll := merges <= rememberedMerges
		rolledBack := c.Region(2).Epoch != frozen
		assert.Equal(t, remembersAll, rolledBack, "rolled back without store 3, after %d merges", merges)
		c.Heal()
		c.Tick(100)
		assert.NotEqual(t, frozen, c.Region(2).Epoch, "after %d merges", merges)
	}
}

// Store 3 fails to apply two merges: region 3 into region 2, and region 2 into region 1. It then
// destroys region 3, so region 2 can't apply its log. Region 1 can't absorb such a source, so it
// needs a snapshot too.
func TestTargetGetsASnapshotIfItsSourceWaitsForOne(t *testing.T) {
	c := storetest.New(t, storetest.Options{Regions: 3})
	s1, s3 := c.Elect(1), c.Store(3)
	s1.MustPut("z", "of the first source")
	merge := s1.Applied(2).Index + 1
	c.Network = func(m *replica.Message) storetest.Delivery {
		tellsCommit := m.RegionID == 2 && m.Raft.Commit >= merge
		if m.To.StoreID == 3 && (tellsCommit || m.RegionID == 1) {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	c.MustSucceed(s1.Merge(3, 2))
	c.MustSucceed(s1.Merge(2, 1))
	c.MustSucceed(s1.Split(1, "c"))
	c.Isolate(s3)
	c.Tick(leaderlessTicks)
	holder := c.Region(4)
	holder.Peers = holder.Peers[:2] // as if region 4 had left store 3
	s3.Deliver(store.UnknownRegion{RegionID: 3, Holders: []region.Region{holder}})
	c.Run()
	require.True(t, s3.View(3).Removed)

	c.Heal()
	c.Tick(100)
	assert.Equal(t, s1.Pairs(), s3.Pairs())
}

// The ids of the replica that plantSpare writes.
const (
	spareRegion = 900
	sparePeer   = 900
)

// plantSpare restarts a store with a spare copy: a replica that a recovery left as a backup and
// that serves no requests. The copy covers all keys and has a value for key "a".
func plantSpare(t *testing.T, s *storetest.Store) {
	peer := region.Peer{ID: sparePeer, StoreID: s.ID}
	start := replica.InitialPosition
	var logs raftlog.Batch
	logs.Create(spareRegion, start, raft.HardState{Term: start.Term, Commit: start.Index})
	require.NoError(t, s.Log.Write(&logs, engine.Synced))
	var b engine.Batch
	b.Put(engine.Default, []byte("a"), []byte("spare"))
	replica.PutRecord(&b, &replica.Record{
		Peer: peer,
		Region: region.Region{
			ID:    spareRegion,
			Epoch: region.Epoch{ConfVer: 1, Version: 1},
			Peers: []region.Peer{peer},
		},
		ConfState:  raft.ConfState{Voters: []uint64{sparePeer}},
		SpareUntil: 5,
	})
	replica.PutApplied(&b, spareRegion, start)
	require.NoError(t, s.Data.Write(&b, engine.Synced))
	s.Restart(storetest.KeepAll)
}

// Store 2 has a spare copy of all keys, and region 1 has only one replica. The spare must survive
// the scheduler's report, but region 1's first snapshot must replace it.
func TestSpareStaysUntilItsStoreAcceptsASnapshot(t *testing.T) {
	c := storetest.New(t, storetest.Options{Stores: 1, Extra: 1})
	s1, s2 := c.Elect(1), c.Store(2)
	s1.MustPut("a", "new")
	forgetMerges(t, s1, 1, 10) // only to raise the Version above the spare's SpareUntil
	plantSpare(t, s2)
	c.Tick(150)
	s2.Deliver(store.UnknownRegion{RegionID: spareRegion, Holders: []region.Region{c.Region(1)}})
	c.Tick(5)
	require.Equal(t, "spare", s2.Get("a"))

	s1.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 2))
	c.Tick(30)
	assert.Equal(t, "new", s2.Get("a"))
	assert.Zero(t, s2.Core.Stats().Refused[replica.Overlap], "the first snapshot replaces it")
	assert.Equal(t, 1, s2.Core.Stats().Peers)
}

// withHibernatingSourceOnStore3 isolates store 3 for less than an election timeout. Meanwhile,
// region 2 is merged into region 1, which then moves off store 3. Region 3 keeps the store
// heartbeats going, so the source doesn't wake up.
func withHibernatingSourceOnStore3(t *testing.T) (*storetest.Cluster, *storetest.Store) {
	c, s1 := idleCluster(t, storetest.Options{Regions: 3})
	s3 := c.Store(3)
	c.Isolate(s3)
	c.MustSucceed(s1.Merge(2, 1))
	c.MustSucceed(s1.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 3)))
	c.MustSucceed(s1.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	c.Heal()
	s3.Deliver(store.CurrentRegion{Region: c.Region(1)})
	c.Tick(leaderlessTicks)
	return c, s1
}

func TestHibernatingSourceOfAMergeIsDestroyed(t *testing.T) {
	c, _ := withHibernatingSourceOnStore3(t)
	s3 := c.Store(3)
	for range 2 {
		s3.Deliver(store.UnknownRegion{RegionID: 2, Holders: []region.Region{c.Region(1)}})
		c.Tick(leaderlessTicks)
	}
	assert.True(t, s3.View(2).Removed)
}

// A StaleCheck covers only one hibernating peer per round, so reaching this one can take hours.
func TestHibernatingSourceOfAMergeMakesRoomWithoutAReport(t *testing.T) {
	c, s1 := withHibernatingSourceOnStore3(t)
	c.MustSucceed(s1.ChangePeer(raft.ConfChangeAddLearner, region.Peer{ID: 100, StoreID: 3}))
	s1.MustPut("b", "new")
	c.Tick(2 * leaderlessTicks)
	assert.Equal(t, "new", c.Store(3).Get("b"))
}
