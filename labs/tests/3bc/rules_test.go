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

// The rules from handout 3bc.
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

// separate is what ranges returns when regions 1 and 2 have not been merged.
const separate = `1 ["", "b"), 2 ["b", end)`

// first is the initial epoch of every region.
var first = epoch(1, 1)

func epoch(confVer, version uint64) region.Epoch {
	return region.Epoch{ConfVer: confVer, Version: version}
}

// newCluster returns a cluster with at least two regions, all led by store 1. Region 1 holds a=1
// and region 2 holds b=2.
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

// newFollower starts a cluster with the given number of regions, no leaders and no working network,
// and returns store 2. The test acts as the leaders; see commit.
func newFollower(t *testing.T, rule explain.Rule, regions int) (*storetest.Cluster, *storetest.Store) {
	t.Helper()
	c := storetest.New(t, storetest.Options{Rule: rule, Regions: regions})
	c.Network = storetest.DropAll
	c.Run()
	return c, c.Store(2)
}

// commit appends commands to a region's log on a follower, in term 7, and commits them. Each log
// starts at index 6.
func commit(s *storetest.Store, regionID uint64, commands ...command.Command) {
	s.Cluster.T.Helper()
	replicate(s, regionID, s.LogState(regionID).Last.Index+uint64(len(commands)), commands...)
	replicate(s, regionID, s.LogState(regionID).Last.Index) // acts as the next heartbeat
}

// replicate delivers an append to follower s from store 1, acting as the leader of term 7. The
// commands follow the last entry in the region's log, and committed is the append's commit index.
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

// prepare returns the command that prepares region 2, at epoch e, to merge into region 1.
func prepare(e region.Epoch) command.PrepareMerge {
	return command.PrepareMerge{Epoch: e, Target: 1, TargetEpoch: first}
}

// takeOver returns the command that makes a target take over region 2. index is the index of the
// PrepareMerge in region 2's log.
func takeOver(index uint64) command.CommitMerge {
	return command.CommitMerge{Epoch: first, Source: 2, Index: index, Term: 7}
}

// put returns a command that writes one key-value pair, proposed at epoch e.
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

// restartWith modifies a region's record on disk and restarts the store.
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

// ranges returns the regions a store has published, ordered by id: `1 ["", "b"), 2 ["b", end)`.
func ranges(s *storetest.Store) string {
	var all []string
	for _, id := range slices.Sorted(maps.Keys(s.Views)) {
		if v := s.Views[id]; !v.Removed {
			all = append(all, fmt.Sprint(id, " ", v.Region.Range))
		}
	}
	return strings.Join(all, ", ")
}

// mustHave fails the test unless the store has exactly the given regions. If an expected merge
// didn't happen at all, the failure cites the rule that says when a store merges.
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

// mustHaveMerged is like mustHave, for use after a successful merge. A mismatch then violates the
// rule about the merge's result, whichever rule the test is about.
func mustHaveMerged(s *storetest.Store, want string) {
	s.Cluster.T.Helper()
	rule := s.Cluster.Rule
	s.Cluster.Rule = covered
	mustHave(s, want)
	s.Cluster.Rule = rule
}

// mustHold fails the test unless the store has exactly the given key-value pairs.
func mustHold(s *storetest.Store, want string) {
	s.Cluster.T.Helper()
	s.Cluster.Citing(covered).Check(s.Pairs() == "default: "+want, fmt.Sprintf("store %d has the pairs %s", s.ID, want),
		"%q",
		s.Pairs())
}

// Values for the last argument to mustBe.
const (
	wantFrozen    = true
	wantNotFrozen = false
)

// mustBe fails the test unless the store has published and recorded region 2 with the given epoch
// and frozen state.
func mustBe(s *storetest.Store, e region.Epoch, isFrozen bool) {
	s.Cluster.T.Helper()
	rec := record(s, 2)
	rightEpoch := s.View(2).Region.Epoch == e && rec.Region.Epoch == e
	merging := rec.Merging != nil
	c := s.Cluster
	if merging == isFrozen && !isFrozen {
		c = c.Citing(explain.NoRule) // no rule says which epoch a rollback leaves
	}
	c.Check(rightEpoch && merging == isFrozen && len(rec.ConfState.Voters) > 0,
		fmt.Sprintf("region 2 on store %d has epoch %v and its voters; frozen: %t", s.ID, e, isFrozen),
		"it has published epoch %v and recorded epoch %v, voters %v and merge %+v",
		s.View(2).Region.Epoch, rec.Region.Epoch, rec.ConfState.Voters, rec.Merging)
}

// mustFail calls Run and fails the test unless the request has failed with an error of type E.
func mustFail[E error](r *storetest.Request) E {
	c := r.Store.Cluster
	c.T.Helper()
	c.Run()
	err, ok := storetest.ErrorAs[E](r)
	c.Check(ok, fmt.Sprintf("%s fails with %T", r.Name, err), "%s", r)
	return err
}

// lose returns a Network that drops a region's messages to the given stores.
func lose(regionID uint64, to ...uint64) func(m *replica.Message) storetest.Delivery {
	return func(m *replica.Message) storetest.Delivery {
		if m.RegionID == regionID && slices.Contains(to, m.To.StoreID) {
			return storetest.Drop
		}
		return storetest.Deliver
	}
}
