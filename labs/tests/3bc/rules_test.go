// Package stage3bc_test grades exercise 3bc: region merge. Two Raft groups agree that one of them
// takes over the other.
//
// This file contains the handout's rules and shared helpers. Package storetest drives the stores.
package stage3bc_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The rules of the handout 3bc.
var (
	possible = explain.Rule{ID: "INV-3bc.1",
		Says: "the leader proposes a merge only into the left neighbour, on the same stores, " +
			"and only if all peers have its whole log"}
	frozen = explain.Rule{ID: "INV-3bc.2",
		Says: "from PrepareMerge until the merge ends, the source serves nothing and doesn't change, " +
			"even after a restart"}
	leaseEnds = explain.Rule{ID: "INV-3bc.3",
		Says: "readers of the source have no lease from the moment PrepareMerge is sent"}
	stale = explain.Rule{ID: "INV-3bc.4",
		Says: "a command that doesn't match the region's epoch, members or pending merge changes nothing"}
	covered = explain.Rule{ID: "INV-3bc.5",
		Says: "after a merge, the target has the keys and data of both regions, has a higher Version than either, " +
			"and names the source"}
	complete = explain.Rule{ID: "INV-3bc.6",
		Says: "a store merges when its source has applied exactly the entries before PrepareMerge, without help from " +
			"a leader"}
	atomic = explain.Rule{ID: "INV-3bc.7",
		Says: "a crash leaves either all of a merge or none of it, and the source leaves only a tombstone"}
	decided = explain.Rule{ID: "INV-3bc.8",
		Says: "a merge is rolled back only if it can never be committed"}
	ends = explain.Rule{ID: "INV-3bc.9",
		Says: "every merge finishes without waiting for a timeout, and its request is answered with the outcome"}
	together = explain.Rule{ID: "INV-3bc.10",
		Says: "a cluster whose regions merge keeps acknowledged writes and behaves like a single store"}
	settled = explain.Rule{ID: "INV-3bc.11",
		Says: "a region is merged away only when each region from its last split has committed an entry"}
)

// separate is what ranges returns while regions 1 and 2 are not merged.
const separate = `1 ["", "b"), 2 ["b", end)`

// first is the epoch with which all regions start.
var first = epoch(1, 1)

func epoch(confVer, version uint64) region.Epoch {
	return region.Epoch{ConfVer: confVer, Version: version}
}

// newCluster returns a cluster with at least two regions, which store 1 leads. Region 1 has a=1,
// and region 2 has b=2.
func newCluster(t *testing.T, rule explain.Rule, o storetest.Options) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	o.Rule = rule
	o.Regions = max(o.Regions, 2)
	c := storetest.New(t, o)
	leader := c.Elect(1)
	leader.MustPut("a", "1")
	leader.MustPut("b", "2")
	c.Tick(1)
	return c, leader
}

// newFollower starts a cluster with the given number of regions, without leaders and without a
// working network, and returns store 2. The test plays the leaders: see commit.
func newFollower(t *testing.T, rule explain.Rule, regions int) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c := storetest.New(t, storetest.Options{Rule: rule, Regions: regions})
	c.Network = storetest.DropAll
	c.Run()
	return c, c.Store(2)
}

// commit appends commands to a follower's log of a region, in term 7, and commits them. The first
// entry of a log has index 6.
func commit(s *storetest.Store, regionID uint64, commands ...command.Command) {
	s.Cluster.T.Helper()
	replicate(s, regionID, s.LogState(regionID).Last.Index+uint64(len(commands)), commands...)
	replicate(s, regionID, s.LogState(regionID).Last.Index) // in place of the next heartbeat
}

// replicate delivers an append of store 1, as the leader of term 7, to the follower s. The commands
// follow the last entry of the region's log, and the argument committed is the append's commit
// index.
func replicate(s *storetest.Store, regionID, committed uint64, commands ...command.Command) {
	c := s.Cluster
	last := s.LogState(regionID).Last
	c.T.Helper()
	m := fromLeader(s, regionID, raft.Message{
		Type:    raft.MsgApp,
		Term:    7,
		Index:   last.Index,
		LogTerm: last.Term,
		Commit:  committed,
	})
	for i, cmd := range commands {
		data, err := command.Encode(cmd)
		c.Must("encoding a command", err)
		m.Raft.Entries = append(m.Raft.Entries, raft.Entry{Index: last.Index + 1 + uint64(i), Term: 7, Data: data})
	}
	c.Logf("%s", storetest.FormatMessage(&m))
	c.Deliver(m)
	c.Run()
}

// fromLeader addresses m from a region's peer on store 1 to its peer on s.
func fromLeader(s *storetest.Store, regionID uint64, m raft.Message) replica.Message {
	from, to := storetest.Peer(regionID, 1), storetest.Peer(regionID, s.ID)
	m.From = from.ID
	m.To = to.ID
	return replica.Message{RegionID: regionID, From: from, To: to, Epoch: first, Raft: m}
}

// prepare returns the command that prepares region 2, at an epoch, for a merge into region 1.
func prepare(e region.Epoch) command.PrepareMerge {
	return command.PrepareMerge{Epoch: e, Target: 1, TargetEpoch: first}
}

// takeOver returns the command by which a target takes over region 2. The argument is the index of
// the PrepareMerge in the log of region 2.
func takeOver(index uint64) command.CommitMerge {
	return command.CommitMerge{Epoch: first, Source: 2, Index: index, Term: 7}
}

// put returns a command that writes one pair, proposed at the epoch e.
func put(e region.Epoch, key, value string) command.Write {
	return command.Write{Epoch: e, Batch: storetest.PutBatch(key, value)}
}

// record returns what the data engine of s has recorded about a region's peer.
func record(s *storetest.Store, regionID uint64) replica.Record {
	s.Cluster.T.Helper()
	snap, err := s.Data.Uncounted()
	s.Cluster.Must("taking a snapshot of the data", err)
	defer snap.Close()
	rec, _, err := replica.ReadRecord(snap, regionID)
	s.Cluster.Must(fmt.Sprintf("reading region %d's record on store %d", regionID, s.ID), err)
	return rec
}

// restartWith changes the record of a region on the disk, and restarts the store.
func restartWith(s *storetest.Store, regionID uint64, change func(rec *replica.Record)) {
	s.Cluster.T.Helper()
	rec := record(s, regionID)
	change(&rec)
	s.Cluster.Logf("store %d has the record %+v", s.ID, rec)
	var b engine.Batch
	replica.PutRecord(&b, &rec)
	s.Cluster.Must("writing the record", s.Data.Write(&b, engine.Synced))
	s.Restart(storetest.KeepAll)
	s.Cluster.Run()
}

// ranges returns the regions that a store has published, in the order of their ids:
// `1 ["", "b"), 2 ["b", end)`.
func ranges(s *storetest.Store) string {
	var all []string
	for _, id := range slices.Sorted(maps.Keys(s.Views)) {
		if v := s.Views[id]; !v.Removed {
			all = append(all, fmt.Sprint(id, " ", v.Region.Range))
		}
	}
	return strings.Join(all, ", ")
}

// mustHave ends the test unless a store has exactly these regions. If an expected merge is missing
// altogether, the failure cites the rule that says when a store merges.
func mustHave(s *storetest.Store, want string) {
	s.Cluster.T.Helper()
	got := ranges(s)
	hasMoreRegions := strings.Count(got, "[") > strings.Count(want, "[")
	lacks := func(region string) bool { return !strings.Contains(got, region) }
	if hasMoreRegions && slices.ContainsFunc(strings.Split(want, "), "), lacks) {
		defer s.Cluster.Cite(complete)()
		got += "\n(no merge has taken place; a target applies CommitMerge only once readyToMerge is true)"
	}
	s.Cluster.Check(got == want, fmt.Sprintf("store %d has regions %s", s.ID, want), "%s", got)
}

// mustHaveMerged is mustHave after a merge that has succeeded. Wrong regions then break the rule of
// the merge's result, whichever rule the test is about.
func mustHaveMerged(s *storetest.Store, want string) {
	s.Cluster.T.Helper()
	rule := s.Cluster.Rule
	s.Cluster.Rule = covered
	mustHave(s, want)
	s.Cluster.Rule = rule
}

// mustHold ends the test unless a store has exactly these pairs.
func mustHold(s *storetest.Store, want string) {
	s.Cluster.T.Helper()
	s.Cluster.Check(s.Pairs() == "default: "+want, fmt.Sprintf("store %d has the pairs %s", s.ID, want), "%q",
		s.Pairs())
}

// The values of the last argument of mustBe.
const (
	wantFrozen    = true
	wantNotFrozen = false
)

// mustBe ends the test unless a store has published and recorded region 2 with this epoch, and as
// frozen or not.
func mustBe(s *storetest.Store, e region.Epoch, isFrozen bool) {
	s.Cluster.T.Helper()
	rec := record(s, 2)
	rightEpoch := s.View(2).Region.Epoch == e && rec.Region.Epoch == e
	merging := rec.Merging != nil
	s.Cluster.Check(rightEpoch && merging == isFrozen && len(rec.ConfState.Voters) > 0,
		fmt.Sprintf("region 2 on store %d has epoch %v and its voters; frozen: %t", s.ID, e, isFrozen),
		"it has published epoch %v and recorded epoch %v, voters %v and merge %+v",
		s.View(2).Region.Epoch, rec.Region.Epoch, rec.ConfState.Voters, rec.Merging)
}

// mustFail calls Run, and ends the test unless the request has failed with an E.
func mustFail[E error](r *storetest.Request) E {
	c := r.Store.Cluster
	c.T.Helper()
	c.Run()
	err, ok := storetest.ErrorAs[E](r)
	c.Check(ok, fmt.Sprintf("%s fails with %T", r.Name, err), "%s", r)
	return err
}

// lose returns a Network that loses the messages of a region to the given stores.
func lose(regionID uint64, to ...uint64) func(m *replica.Message) storetest.Delivery {
	return func(m *replica.Message) storetest.Delivery {
		if m.RegionID == regionID && slices.Contains(to, m.To.StoreID) {
			return storetest.Drop
		}
		return storetest.Deliver
	}
}
