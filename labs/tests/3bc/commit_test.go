// The target of a merge: how it takes over the source.
//
// Unless a test says otherwise, region 2 (the keys from "b" onward) is the source and region 1 is
// the target. Tests that call newFollower act as the leaders themselves: commit(s, 1, takeOver(6))
// commits a CommitMerge in region 1 for a PrepareMerge at index 6 in region 2. Each log starts at
// index 6, and the test's entries have term 7. epoch(4, 1) means ConfVer 4, Version 1. The helpers
// are in rules_test.go.

package stage3bc_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// After a merge, the target's Version is the higher of the two Versions plus 1. PrepareMerge first
// adds 1 to the source's Version, and that increment must count even if, as here, the store never
// receives the PrepareMerge. The result is therefore max(source+1, target) + 1.
func TestVersionIsHigherThanBoth(t *testing.T) {
	for _, tt := range []struct{ source, target, want uint64 }{
		{source: 1, target: 1, want: 3},
		{source: 8, target: 3, want: 10},
		{source: 3, target: 8, want: 9},
	} {
		c, s := newFollower(t, covered, 2)
		restartWith(s, 2, func(rec *replica.Record) { rec.Region.Epoch = epoch(9, tt.source) })
		restartWith(s, 1, func(rec *replica.Record) { rec.Region.Epoch = epoch(4, tt.target) })
		merge := takeOver(6)
		merge.Epoch = epoch(4, tt.target)
		commit(s, 1, merge)
		mustHave(s, `1 ["", end)`)
		got := s.View(1).Region.Epoch
		c.Check(got == epoch(4, tt.want), fmt.Sprint("region 1 has epoch ", epoch(4, tt.want)), "%v", got)
	}
}

// Region.Merged lists the regions that a region has taken over. After a merge, the target's list
// consists of the source's list, its own old list and the source's id, in that order. Only the last
// 1024 ids are kept.
func TestTargetNamesMergedRegions(t *testing.T) {
	const maxMerged = 1024
	for _, earlier := range []int{1, maxMerged - 1, maxMerged} {
		c, s := newFollower(t, covered, 2)
		var ids []uint64
		for i := range uint64(earlier) {
			ids = append(ids, 100+i)
		}
		restartWith(s, 1, func(rec *replica.Record) { rec.Region.Merged = ids })
		restartWith(s, 2, func(rec *replica.Record) { rec.Region.Merged = []uint64{50} })
		commit(s, 1, takeOver(6))
		want := slices.Concat([]uint64{50}, ids, []uint64{2})
		want = want[max(0, len(want)-maxMerged):]
		got := record(s, 1).Region.Merged
		c.Check(slices.Equal(got, want), "region 1's record has Merged "+shortList(want), "%s", shortList(got))
	}
}

// shortList formats a list of ids, omitting the middle of a long list.
func shortList(ids []uint64) string {
	if len(ids) <= 6 {
		return fmt.Sprint(ids)
	}
	return fmt.Sprintf("%v, %d more, %v", ids[:3], len(ids)-6, ids[len(ids)-3:])
}

func TestSourceLeavesOnlyTombstone(t *testing.T) {
	c, s := newFollower(t, atomic, 2)
	commit(s, 1, takeOver(6))
	rec := record(s, 2)
	c.Check(rec.Tombstone && rec.Peer == storetest.Peer(2, 2) && rec.Region.Epoch == epoch(2, 2),
		"region 2 has a tombstone for peer 22, with epoch 2/2", "%+v", rec)
	c.Check(s.Applied(2).Index == 0 && s.LogState(2).Last.Index == 0, "region 2 has no applied position and no log",
		"applied up to %d, log up to %d", s.Applied(2).Index, s.LogState(2).Last.Index)
	s.Restart(storetest.KeepAll)
	c.Run()
	mustHave(s, `1 ["", end)`)
}

// The target's epoch has changed since the CommitMerge was proposed at 1/1, so the command has no
// effect. The same command with the current epoch merges the regions.
func TestStaleCommitMergeChangesNothing(t *testing.T) {
	for _, now := range []region.Epoch{epoch(2, 1), epoch(1, 2)} {
		_, s := newFollower(t, stale, 2)
		restartWith(s, 1, func(rec *replica.Record) { rec.Region.Epoch = now })
		commit(s, 1, takeOver(6))
		mustHave(s, separate)
		mustBe(s, first, wantNotFrozen)

		current := takeOver(6)
		current.Epoch = now
		commit(s, 1, current)
		mustHave(s, `1 ["", end)`)
	}
}

// A peer that has been removed from the target may still receive a CommitMerge. It must not merge,
// because its store might not have the source.
func TestRemovedPeerTakesOverNothing(t *testing.T) {
	_, s := newFollower(t, stale, 2)
	// The region's second peer is on store 2.
	restartWith(s, 1, func(rec *replica.Record) { rec.Region.Peers = slices.Delete(rec.Region.Peers, 1, 2) })
	commit(s, 1, takeOver(6))
	mustHave(s, `2 ["b", end)`)
	mustBe(s, first, wantNotFrozen)
	replaysDespiteLaterRemoval(t)
}

// replaysDespiteLaterRemoval checks that only a removal in the log counts. A peer that skips a
// CommitMerge during replay can't reapply the split that follows, and its store stops.
func replaysDespiteLaterRemoval(t *testing.T) {
	c, s := newFollower(t, covered, 2)
	s.HoldJobs = simstore.Is[store.SyncData]
	commit(s, 1, takeOver(6))
	mustHave(s, `1 ["", end)`)
	created := command.NewRegion{ID: 9, Start: []byte("m"), PeerIDs: []uint64{91, 92, 93}}
	commit(s, 1, command.Split{Epoch: record(s, 1).Region.Epoch, Regions: []command.NewRegion{created}})

	s.LoseData()
	c.Logf("the scheduler reports that region 1 has since removed peer 12; at the CommitMerge, isMember is still true")
	later := region.Region{ID: 1, Epoch: epoch(9, 9), Peers: []region.Peer{storetest.Peer(1, 1)}}
	s.Deliver(store.CurrentRegion{Region: later})
	c.Tick(1)
	mustHave(s, `9 ["m", end)`)
}

// On this store, the source has entries 6 and 7 but knows only that the log is committed up to 5 or
// 6, and its leader is gone. The CommitMerge refers to a PrepareMerge at index 8, which this store
// never receives. A leader proposes PrepareMerge only if all peers have its entire log, so this
// store's entries 6 and 7 are the committed ones, and it must apply them. Its entry 8 came from a
// leader in a later term that reached no other store, and must not be applied (Raft, figure 8).
func TestSourceCatchesUpWithoutLeader(t *testing.T) {
	for _, knownCommit := range []uint64{5, 6} {
		_, s := newFollower(t, complete, 2)
		replicate(s, 2, knownCommit, put(first, "b", "6"), put(first, "bb", "7"))
		stray := fromLeader(s, 2, raft.Message{
			Type: raft.MsgApp, Term: 8, Index: 7, LogTerm: 7, Entries: []raft.Entry{{Index: 8, Term: 8}},
		})
		s.Cluster.Logf("%s", storetest.FormatMessage(&stray))
		s.Cluster.Deliver(stray)
		s.Cluster.Run()
		commit(s, 1, takeOver(8))
		mustHave(s, `1 ["", end)`)
		mustHold(s, "b=6 bb=7")
	}
}

// The target doesn't apply a CommitMerge while the source has no usable data on this store.
func TestTargetWaitsForSourceWithoutData(t *testing.T) {
	waitsForFirstSnapshot(t)
	waitsForInstallation(t)
	mergesOtherwise(t)
}

// waitsForFirstSnapshot checks that the target waits for a source whose peer was just created and
// has no data.
func waitsForFirstSnapshot(t *testing.T) {
	c, s := newFollower(t, complete, 2)
	restartWith(s, 2, func(rec *replica.Record) { rec.Tombstone = true })
	m := fromLeader(s, 2, raft.Message{Type: raft.MsgHeartbeat, Term: 7})
	m.To.ID = 99
	m.Raft.To = 99
	m.Range = &region.Range{Start: []byte("b")}
	c.Logf("a heartbeat creates peer 99 of region 2, without data")
	c.Deliver(m)
	c.Run()

	// Region 1 must stay at its initial applied index, 5.
	commit(s, 1, takeOver(9))
	c.Citing(explain.NoRule).Check(s.Applied(1).Index == 5 && s.LogState(2).Hard.Commit == 0,
		"region 1 waits, and region 2 commits nothing", "%s", s)
}

// waitsForInstallation checks that the target waits while the source is installing a snapshot and
// merges afterwards.
func waitsForInstallation(t *testing.T) {
	c, leader := newCluster(t, complete, storetest.Options{Config: func(cfg *store.Config) {
		cfg.Limits.CompactEntries = 3
		cfg.Limits.MaxLagEntries = 3
	}})

	// Store 3 falls behind region 2's short log and starts installing a snapshot.
	s := c.Store(3)
	c.Isolate(s)
	for range 8 {
		leader.MustPut("b", "old")
	}
	c.Tick(3)
	c.Logf("store 3 installs snapshots slowly")
	s.HoldJobs = simstore.Is[store.Install]
	c.Heal()
	c.Tick(5)
	jobs := storetest.Jobs[store.Install](s)
	c.Check(len(jobs) == 1, "store 3 installs a snapshot of region 2", "%s", s)

	// The other stores perform one more write and merge the regions.
	putIndex := leader.LogState(2).Last.Index + 1
	c.Logf("the network drops everything that tells store 3 that entry %d of region 2 is committed", putIndex)
	c.Network = func(m *replica.Message) storetest.Delivery {
		if m.RegionID == 2 && m.To.StoreID == s.ID && m.Raft.Commit >= putIndex {
			return storetest.Drop
		}
		return storetest.Deliver
	}
	leader.MustPut("b", "new")
	c.MustSucceed(leader.Merge(2, 1))
	c.Tick(1)
	c.Citing(explain.NoRule).Check(s.LogState(2).Hard.Commit < putIndex,
		"on store 3, region 1 waits and region 2 commits nothing", "%s", s)

	jobs[0].Finish()
	c.Tick(2) // the source applies its log, and then the target merges
	mustHave(s, `1 ["", end)`)
	mustHold(s, "a=1 b=new")
}

// On this store, the source has applied the PrepareMerge at index 6 and is frozen: it serves no
// requests. But entry 7 rolls that merge back. The CommitMerge belongs to a second PrepareMerge, at
// index 9, so the store must first apply the write at index 8 (tikv/tikv#6460).
func TestEarlierPrepareMergeDoesNotCount(t *testing.T) {
	_, s := newFollower(t, complete, 2)
	const knownCommit = 6
	rollback := command.RollbackMerge{Index: 6, Term: 7}
	replicate(s, 2, knownCommit, prepare(first), rollback, put(epoch(2, 3), "b", "between"))
	commit(s, 1, takeOver(9))
	mustHave(s, `1 ["", end)`)
	mustHold(s, "b=between")
}

// No correct leader would propose these merges. Continuing would assign some keys to two regions.
func TestImpossibleCommitMergeStopsStore(t *testing.T) {
	stops := func(s *storetest.Store, target uint64, why string) {
		t.Helper()
		s.MayFail = true
		commit(s, target, takeOver(6))
		s.Cluster.Check(errors.Is(s.Err, replica.ErrCorrupt), "store 2 stops with ErrCorrupt: "+why,
			"error %v, regions %s", s.Err, ranges(s))
	}
	_, s := newFollower(t, covered, 3)
	stops(s, 3, "region 3 is not the left neighbour of region 2")
	_, s = newFollower(t, covered, 2)
	commit(s, 2, prepare(first), command.RollbackMerge{Index: 6, Term: 7})
	stops(s, 1, "this merge was rolled back")
	mergesOtherwise(t)
}

// A region merges into its left neighbour. All stores then have the same regions and data.
func TestMergeReachesAllStores(t *testing.T) {
	for _, tt := range []struct {
		source, target uint64
		want           string
	}{
		{2, 1, `1 ["", "c"), 3 ["c", end)`},
		{3, 2, `1 ["", "b"), 2 ["b", end)`},
	} {
		c, leader := newCluster(t, covered, storetest.Options{Regions: 3})
		// This gives region 2 a different epoch and reorders its peers.
		c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(2, 2), 2))
		c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(2, 2), 2))
		c.MustSucceed(leader.Merge(tt.source, tt.target))
		leader.MustPut("bb", "3")
		c.Tick(1)
		for _, s := range c.Stores {
			mustHave(s, tt.want)
			mustHold(s, "a=1 b=2 bb=3")
		}
	}
}

// Store 1 leads the source and store 2 leads the target. Store 2 merges them without a tick.
func TestTargetLedElsewhereMergesAtOnce(t *testing.T) {
	c, leader := newCluster(t, ends, storetest.Options{})
	c.MustSucceed(leader.TransferLeader(c.Store(2), 1))
	merge := leader.Merge(2, 1)
	c.Run()
	mustHave(c.Store(2), `1 ["", end)`)
	c.Tick(1)
	c.MustSucceed(merge)
}

// The target is hibernating (not being ticked) when the merge begins, and the network drops the
// target's first messages. A leader resends messages only when it is ticked, so the merge completes
// only if the target has woken up.
func TestHibernatingTargetWakesUp(t *testing.T) {
	c, leader := newCluster(t, ends, storetest.Options{Config: func(cfg *store.Config) { cfg.HibernateTicks = 5 }})
	c.Tick(20)
	c.Network = lose(1, 2, 3)
	merge := leader.Merge(2, 1)
	c.Run()
	c.Heal()
	c.Tick(4)
	c.MustSucceed(merge)
	mustHaveMerged(leader, `1 ["", end)`)
}

// The leader (store 1) or a follower (store 2) crashes before each of its effects in turn. Its disk
// then has either all of the merge or none of it, and all stores eventually agree.
func TestCrashLeavesWholeMergeOrNothing(t *testing.T) {
	for _, id := range []uint64{1, 2} {
		create := func() (*storetest.Cluster, *storetest.Store) {
			c, _ := newCluster(t, atomic, storetest.Options{})
			return c, c.Store(id)
		}
		run := func(c *storetest.Cluster, _ *storetest.Store) {
			c.Store(1).Merge(2, 1)
			c.Tick(1)
		}
		afterCrash := func(c *storetest.Cluster, s *storetest.Store) {
			source, target := record(s, 2), record(s, 1)
			sourceHasKey := !source.Tombstone
			targetHasKey := target.Region.Range.Contains([]byte("b"))
			c.Check(sourceHasKey != targetHasKey,
				`exactly one region has recorded the key "b"`,
				"%+v and %+v", source, target)

			c.Tick(15, s) // so that the stores' election timeouts expire at different times
			c.Tick(5, c.Store(3))
			c.Tick(40)
			for _, other := range c.Stores {
				other.Put("bb", "3") // one of them is the leader
			}
			c.Tick(2)
			for _, other := range c.Stores {
				mustHave(other, ranges(s))
				mustHold(other, "a=1 b=2 bb=3")
			}
		}
		storetest.EachCrash(create, run, afterCrash)
	}
	mergesOtherwise(t)
}

// mergesOtherwise checks that a CommitMerge merges the regions on a fresh store, where nothing
// prevents it. Code that ignores every merge would pass the tests that expect a merge to have no
// effect.
func mergesOtherwise(t *testing.T) {
	t.Helper()
	_, s := newFollower(t, covered, 2)
	commit(s, 1, takeOver(6))
	mustHave(s, `1 ["", end)`)
}
