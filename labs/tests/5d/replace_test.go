// Snapshots, merges and removals that replace a region's data while a job is applying entries. The
// job must not write afterwards.
//
// The test acts as the leaders, in term 7, and holds back the jobs on store 2 until finishJobs is
// called. A put's value indicates where its entry is. The first committed put starts a job and
// writes "running". Later puts wait for the next job and write "queued". Keys "a", "b" and "c"
// belong to regions 1, 2 and 3. The helpers are in rules_test.go.

package stage5d_test

import (
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/kv/sim/simstore"
)

// receiveSnapshot gives a follower a snapshot of region 1 in which key "a" has the given value.
func receiveSnapshot(s *storetest.Store, index uint64, value string) {
	s.Cluster.T.Helper()
	s.ReceiveSnapshot(s.Cluster.SnapshotHeader(1, s.ID, raftlog.Position{Index: index, Term: 7}),
		storetest.PutBatch("a", value))
	s.Cluster.Run()
}

// headerOf returns the header for a snapshot of the given region at index 20, addressed to a
// follower.
func headerOf(s *storetest.Store, regionID uint64) snapshot.Header {
	h := s.Cluster.SnapshotHeader(1, s.ID, raftlog.Position{Index: 20, Term: 7})
	h.RegionID = regionID
	h.Region = s.Cluster.Region(regionID)
	h.From = storetest.Peer(regionID, 1)
	h.To = storetest.Peer(regionID, s.ID)
	h.ConfState.Voters = []uint64{h.From.ID, storetest.Peer(regionID, 2).ID, storetest.Peer(regionID, 3).ID}
	return h
}

func TestSnapshotWithoutJobIsInstalledAtOnce(t *testing.T) {
	_, s := newFollower(t, reported, 1)
	receiveSnapshot(s, 20, "snapshot")
	mustHold(s, "a=snapshot")
}

func TestSnapshotsWaitForJob(t *testing.T) {
	c, s := newFollower(t, exclusive, 2)
	commit(s, 1, put("a", "running"))
	commit(s, 1, put("a", "queued"))
	s.ReceiveSnapshot(headerOf(s, 2), storetest.PutBatch("b", "snapshot"))
	receiveSnapshot(s, 20, "older")
	receiveSnapshot(s, 30, "snapshot")
	c.Check(len(s.SnapshotFiles()) <= 2, "at most one snapshot per region is waiting",
		"the files %v", s.SnapshotFiles())
	finishJobs(s)
	if s.Get("b") == storetest.NoValue {
		c.Rule = explain.NoRule // a snapshot is lost, not overwritten
	}
	mustHold(s, "a=snapshot b=snapshot")
	c.Check(len(s.SnapshotFiles()) == 0, "all snapshot files are deleted", "%v", s.SnapshotFiles())

	// The next job must not bring the waiting snapshots back.
	c.Before = func(_ *storetest.Store, e store.Effect) {
		c.Citing(explain.NoRule).Check(!simstore.Is[store.Discard](e), "each snapshot is received once",
			"the store deletes a file again")
	}
	commit(s, 1, put("a", "later"))
	finishJobs(s)
	mustHold(s, "a=later b=snapshot")

	// The store must allow any number of snapshots to wait. The snapshot of region 1, whose job is
	// running, arrives last.
	const regions = 70
	_, s = newFollower(t, exclusive, regions)
	commit(s, 1, put("a", "running"))
	for id := uint64(2); id <= regions; id++ {
		s.ReceiveSnapshot(headerOf(s, id), new(engine.Batch))
	}
	receiveSnapshot(s, 20, "snapshot")
	finishJobs(s)
	mustHold(s, "a=snapshot")
}

func TestSnapshotReplacesEntriesOfWaitingPeer(t *testing.T) {
	_, s := newFollower(t, exclusive, 3)
	commit(s, 2, put("b", "running"))
	commit(s, 1, put("a", "queued"))
	commit(s, 3, put("c", "queued"))
	receiveSnapshot(s, 20, "snapshot")
	finishJobs(s)
	mustHold(s, "a=snapshot b=running c=queued")
	mustHaveApplied(s, 1)
}

// A snapshot of region 1 covers the keys of region 2, whose job is still running.
func TestSnapshotWaitsForJobOfMergedRegion(t *testing.T) {
	c, s := newFollower(t, exclusive, 2)
	commit(s, 2, put("b", "old"))
	header := c.SnapshotHeader(1, s.ID, raftlog.Position{Index: 20, Term: 7})
	header.Region.Range = region.Range{}
	header.Region.Epoch.Version = 3
	header.Region.Merged = []uint64{2}
	c.Logf("region 1 has taken over region 2 on the other stores")
	s.ReceiveSnapshot(header, storetest.PutBatch("b", "snapshot"))
	finishJobs(s)
	mustHold(s, "b=snapshot")
}

func TestRemovedPeersLeaveNoData(t *testing.T) {
	c, s := newFollower(t, exclusive, 2)
	commit(s, 1, put("a", "running"))
	commit(s, 1, put("a", "queued"))
	commit(s, 2, put("b", "queued"))
	for _, r := range c.Regions() {
		c.Logf("store 2 learns that it is not a member of region %d", r.ID)
		r.Epoch.ConfVer = 9
		r.Peers = r.Peers[:1] // only the peer on store 1
		s.Deliver(store.CurrentRegion{Region: r})
	}
	finishJobs(s)
	if s.Core.Stats().Peers > 0 {
		c.Rule = explain.NoRule // the removal hasn't happened yet
	}
	c.Check(s.Get("a") == storetest.NoValue && s.Get("b") == storetest.NoValue, "store 2 has no pairs", "%s", s.Pairs())
}

// takeOver returns the command that makes region 1 take over region 2, whose PrepareMerge is at the
// given index.
func takeOver(index uint64) command.CommitMerge {
	return command.CommitMerge{Epoch: first, Source: 2, Index: index, Term: 7}
}

// The source's put, at index 6, is still in a job when the target receives the CommitMerge and a
// later put to the same key. The later put must win.
func TestMergeWaitsForJobOfSource(t *testing.T) {
	c, s := newFollower(t, ordered, 2)
	commit(s, 2, put("b", "source"))
	merged := put("b", "target")
	merged.Epoch.Version = 3 // the target's Version after the merge
	commit(s, 1, takeOver(7), merged)
	finishJobs(s)
	c.Tick(1)
	finishJobs(s)
	mustHold(s, "b=target")
	mustHaveApplied(s, 1)
}

// The source has an entry after its PrepareMerge, which is at index 6. A job must not write the
// source's applied position after the merge has deleted it.
func TestMergedSourceLeavesNoAppliedPosition(t *testing.T) {
	c, s := newFollower(t, exclusive, 2)
	commit(s, 2, command.PrepareMerge{Epoch: first, Target: 1, TargetEpoch: first}, put("b", "stale"))
	commit(s, 1, takeOver(6))
	finishJobs(s)
	data, err := s.Data.Uncounted()
	c.Must("taking a snapshot of the data", err)
	defer data.Close()
	at, found, err := replica.ReadApplied(data, 2)
	c.Must("reading the applied position", err)
	c.Check(!found, "region 2 has no applied position after the merge", "%s", storetest.FormatPosition(at))
}
