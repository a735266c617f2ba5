// Package stage3bb_test grades exercise 3bb: region split. Regions are split in the presence of
// client requests, crashes and delayed messages.
//
// This file contains the handout's rules and shared helpers. Package storetest drives the stores.
package stage3bb_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The rules from handout 3bb.
var (
	possible = explain.Rule{ID: "INV-3bb.1",
		Says: "the leader proposes a split only at keys inside the region, in ascending order, and with new ids"}
	covered = explain.Rule{ID: "INV-3bb.2",
		Says: "after a split, each key in the old range belongs to exactly one region, on every replica"}
	newer = explain.Rule{ID: "INV-3bb.3",
		Says: "all regions from a split have the same epoch: Version increases by the number of new regions, and " +
			"ConfVer is unchanged"}
	oneWins = explain.Rule{ID: "INV-3bb.4",
		Says: "a split that is impossible, or was proposed at a different epoch, changes nothing on any replica"}
	oneEntry = explain.Rule{ID: "INV-3bb.5",
		Says: "a split costs one log entry and copies no data"}
	atomic = explain.Rule{ID: "INV-3bb.6",
		Says: "a crash leaves either all of a split or none of it, in which case it is replayed from the log"}
	rerouted = explain.Rule{ID: "INV-3bb.7",
		Says: "requests that were in flight when the region was split fail with EpochNotMatchError, " +
			"which names all regions"}
	leaseEnds = explain.Rule{ID: "INV-3bb.8",
		Says: "readers have no lease from the moment a split is sent until it is applied"}
	sameStores = explain.Rule{ID: "INV-3bb.9",
		Says: "a new region has a peer on each of the old region's stores, in the same role; a peer that is not a " +
			"member at the time of the split gets no part of it. The lists in its ConfState are sorted"}
	ownLog = explain.Rule{ID: "INV-3bb.10",
		Says: "a new region has a log before it has a record, and keeps the term, " +
			"vote and entries that the store had for it"}
	leadsAtOnce = explain.Rule{ID: "INV-3bb.11",
		Says: "a new region elects a leader without waiting for an election timeout, even if a vote request arrives " +
			"before the split"}
	together = explain.Rule{ID: "INV-3bb.12",
		Says: "a cluster whose regions split keeps acknowledged writes and behaves like a single store"}
	settled = explain.Rule{ID: "INV-3bb.13",
		Says: "a region splits again only when each region from its last split has committed an entry"}
)

// firstEpoch is the epoch of a bootstrapped region.
var firstEpoch = region.Epoch{ConfVer: 1, Version: 1}

func newCluster(t *testing.T, rule explain.Rule, o storetest.Options) *storetest.Cluster {
	t.Helper()
	o.Rule = rule
	c := storetest.New(t, o)
	c.Diagnose = func() { diagnose(c, uint64(max(o.Regions, 1))) }
	return c
}

// diagnose runs after a check fails. It checks the basic rules that all the others depend on, so
// that the report cites the rule that was broken first. Regions with ids up to lastBootstrapped
// existed from the start; all others were created by splits.
func diagnose(c *storetest.Cluster, lastBootstrapped uint64) {
	c.T.Helper()
	defer c.Cite(c.Rule)()
	for _, s := range c.Stores {
		if !s.Running() {
			continue
		}
		var records, views []region.Region
		hasLeft := false // the store was removed from a region, so a gap proves nothing
		for _, id := range slices.Sorted(maps.Keys(s.Views)) {
			v, rec := s.Views[id], record(s, id)
			hasLeft = hasLeft || v.Removed
			if v.Removed || len(v.Region.Peers) == 0 {
				continue
			}

			c.Rule = newer
			c.Check(id <= lastBootstrapped || v.Region.Epoch.Version > 1,
				fmt.Sprintf("region %d has a Version above 1 on store %d", id, s.ID),
				"epoch %v", v.Region.Epoch)

			views = append(views, v.Region)
			if len(rec.Region.Peers) == 0 {
				continue
			}
			records = append(records, rec.Region)
			c.Rule = sameStores
			hasVoter := slices.ContainsFunc(rec.Region.Peers, func(p region.Peer) bool {
				return slices.Contains(rec.ConfState.Voters, p.ID)
			})
			c.Check(hasVoter,
				fmt.Sprintf("the voters of region %d on store %d are its peers %v", id, s.ID, rec.Region.Peers), "%v",
				rec.ConfState.Voters)
		}

		if hasLeft {
			continue
		}
		c.Rule = covered
		c.Check(partitions(views), fmt.Sprintf("store %d publishes each key in one region", s.ID), "%s", format(views))
		c.Check(partitions(records), fmt.Sprintf("store %d records each key in one region", s.ID),
			"%s", format(records))
	}
}

// partitions reports whether each key is in exactly one of a store's regions. It sorts the regions.
// After a membership change, a store may legitimately be missing some regions, so partitions stops
// checking and returns true at the first region whose ConfVer shows such a change.
func partitions(regions []region.Region) bool {
	slices.SortFunc(regions, func(a, b region.Region) int { return bytes.Compare(a.Range.Start, b.Range.Start) })
	var end []byte // where the previous region ends
	for i, r := range regions {
		if r.Epoch.ConfVer > 1 {
			return true // the peers have changed, so a gap proves nothing
		}
		afterLastKey := i > 0 && len(end) == 0
		if afterLastKey || !bytes.Equal(r.Range.Start, end) {
			return false
		}
		end = r.Range.End
	}
	return len(end) == 0
}

// putKeys sets each of the given keys to 1.
func putKeys(s *storetest.Store, keys ...string) {
	s.Cluster.T.Helper()
	for _, key := range keys {
		s.MustPut(key, "1")
	}
}

// split splits a region and fails the test if the split doesn't succeed. It gives all stores time
// to apply the split.
func split(leader *storetest.Store, regionID uint64, keys ...string) {
	leader.Cluster.T.Helper()
	defer leader.Cluster.Cite(covered)()
	leader.Cluster.MustSucceed(leader.Split(regionID, keys...))
	leader.Cluster.Tick(2)
}

// newRegion returns a new region for a split. If peers is omitted, region 9 gets peers 91, 92
// and 93.
func newRegion(id uint64, start string, peers ...uint64) command.NewRegion {
	if peers == nil {
		peers = []uint64{10*id + 1, 10*id + 2, 10*id + 3}
	}
	return command.NewRegion{ID: id, Start: []byte(start), PeerIDs: peers}
}

// splitInto requests that a region be split into the given regions.
func splitInto(s *storetest.Store, rc store.RequestContext, regions ...command.NewRegion) *storetest.Request {
	// The request's name lists at most three of the regions.
	var at []string
	for _, r := range regions[:min(3, len(regions))] {
		at = append(at, fmt.Sprintf("%.20q for region %d", r.Start, r.ID))
	}
	if len(regions) > 3 {
		at = append(at, fmt.Sprintf("%d more", len(regions)-3))
	}
	name := fmt.Sprintf("split region %d at %s", rc.RegionID, strings.Join(at, ", "))
	return s.Request(name, func(id uint64) store.Event {
		return store.SplitRegion{ID: id, RequestContext: rc, Regions: regions}
	})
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

// published returns the regions a store has published, in key order: `1 ["", "g"), 2 ["g", end)`.
func published(s *storetest.Store) string {
	var regions []region.Region
	for _, v := range s.Views {
		if !v.Removed && len(v.Region.Peers) > 0 {
			regions = append(regions, v.Region)
		}
	}
	return format(regions)
}

// recorded returns the regions recorded on the store's disk.
func recorded(s *storetest.Store) string {
	s.Cluster.T.Helper()
	snap, err := s.Data.Uncounted()
	s.Cluster.Must("taking a snapshot of the data", err)
	defer snap.Close()
	ids, err := replica.RecordedRegions(snap)
	s.Cluster.Must(fmt.Sprintf("reading the records on store %d", s.ID), err)
	var regions []region.Region
	for _, id := range ids {
		if rec := record(s, id); !rec.Tombstone {
			regions = append(regions, rec.Region)
		}
	}
	return format(regions)
}

// format sorts regions by key and returns their ids and ranges: `1 ["", "g"), 2 ["g", end)`.
func format(regions []region.Region) string {
	slices.SortFunc(regions, func(a, b region.Region) int {
		return strings.Compare(string(a.Range.Start), string(b.Range.Start))
	})
	var parts []string
	for _, r := range regions {
		parts = append(parts, fmt.Sprintf("%d %v", r.ID, r.Range))
	}
	return strings.Join(parts, ", ")
}

// mustHave fails the test unless the store has published and recorded the given regions.
func mustHave(s *storetest.Store, regions string) {
	s.Cluster.T.Helper()
	// A mismatch violates the covered rule, unless the test is about which split takes effect.
	if s.Cluster.Rule != oneWins {
		defer s.Cluster.Cite(covered)()
	}
	s.Cluster.Check(published(s) == regions, fmt.Sprintf("store %d publishes regions %s", s.ID, regions),
		"%s", published(s))
	s.Cluster.Check(recorded(s) == regions, fmt.Sprintf("store %d records regions %s", s.ID, regions),
		"%s", recorded(s))
}

// mustNameAll fails the test unless the request fails with an EpochNotMatchError that lists all
// regions.
func mustNameAll(r *storetest.Request) {
	c := r.Store.Cluster
	c.T.Helper()
	defer c.Cite(rerouted)()
	want := format(c.Regions())
	got := "no region"
	if mismatch, ok := storetest.ErrorAs[*region.EpochNotMatchError](r); ok {
		got = format(mismatch.Current)
	}
	c.Check(want == got, r.Name+" fails with EpochNotMatchError, which names "+want, "%s, which names %s", r, got)
}

// appendTo appends entries to region 1's log on store s and commits them. It sets their indexes and
// terms and sends them as if store 1 were the leader of the next term.
func appendTo(s *storetest.Store, entries ...raft.Entry) {
	s.Cluster.T.Helper()
	last := s.LogState().Last
	term := last.Term + 1
	for i := range entries {
		entries[i].Index = last.Index + uint64(i) + 1
		entries[i].Term = term
	}
	m := storetest.Message(1, s.ID, raft.Message{Type: raft.MsgApp, Term: term, Index: last.Index, LogTerm: last.Term,
		Commit: last.Index + uint64(len(entries)), Entries: entries})
	s.Cluster.Logf("%s", storetest.FormatMessage(&m))
	s.Cluster.Deliver(m)
	s.Cluster.Run()
}

// splitEntry returns the log entry for a split proposed at the given epoch.
func splitEntry(c *storetest.Cluster, epoch region.Epoch, regions ...command.NewRegion) raft.Entry {
	c.T.Helper()
	data, err := command.Encode(command.Split{Epoch: epoch, Regions: regions})
	c.Must("encoding a split", err)
	return raft.Entry{Data: data}
}

// vote returns a vote request for region 2, which starts at "g". from and to are the store ids of
// the candidate and the receiver. The candidate's log ends at index 99, so it is up to date.
func vote(kind raft.MessageType, from, to, term uint64) replica.Message {
	m := storetest.Message(from, to, raft.Message{Type: kind, Term: term, Index: 99, LogTerm: term - 1})
	m.RegionID = 2
	m.From = storetest.Peer(2, from)
	m.To = storetest.Peer(2, to)
	m.Raft.From, m.Raft.To = m.From.ID, m.To.ID
	m.Range = &region.Range{Start: []byte("g")}
	return m
}

// only returns a Network that applies d to one region's messages to one store and delivers all
// other messages.
func only(regionID uint64, to *storetest.Store, d storetest.Delivery) func(m *replica.Message) storetest.Delivery {
	return func(m *replica.Message) storetest.Delivery {
		if m.RegionID == regionID && m.To.StoreID == to.ID {
			return d
		}
		return storetest.Deliver
	}
}

// answers returns a store's responses to vote requests for region 2.
func answers(s *storetest.Store) []replica.Message {
	return slices.DeleteFunc(s.Cluster.SentBy(s, raft.MsgVoteResp, raft.MsgPreVoteResp), func(m replica.Message) bool {
		return m.RegionID != 2
	})
}
