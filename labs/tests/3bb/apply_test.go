// Applying a split: regions, records, data, and in-flight requests.
//
// A region is written as its id and range: `2 ["g", "p")`. storetest.Peer(r, s) is region r's peer
// on store s. Its id is 10*r+s. A split assigns the next free ids to its new regions. A record is
// what a store keeps on disk about a region: its range, epoch and peers. The helpers are in
// rules_test.go.

package stage3bb_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// The test splits region 2, which starts at "b", and checks the resulting ranges and peers. It
// calls only replica.SplitRegion and doesn't use a cluster.
func TestRegionsCoverTheOldRange(t *testing.T) {
	peers := []region.Peer{{ID: 23, StoreID: 3}, {ID: 21, StoreID: 1}}
	for _, tt := range []struct {
		end  string   // where region 2 ends
		keys []string // the split keys
		want string
	}{
		{"c", []string{"bb"}, `2 ["b", "bb"), 10 ["bb", "c")`},
		{"", []string{"bb"}, `2 ["b", "bb"), 10 ["bb", end)`},
		{"c", []string{"bb", "bd", "bx"}, `2 ["b", "bb"), 10 ["bb", "bd"), 11 ["bd", "bx"), 12 ["bx", "c")`},
	} {
		old := region.Region{
			ID:     2,
			Epoch:  region.Epoch{ConfVer: 3, Version: 5},
			Peers:  slices.Clone(peers),
			Merged: []uint64{7},
			Range:  region.Range{Start: []byte("b"), End: []byte(tt.end)},
		}
		var regions []command.NewRegion
		for i, key := range tt.keys {
			// The peer ids are in the same order as the old peers: store 3, then store 1.
			id := 10 + uint64(i)
			regions = append(regions, newRegion(id, key, 10*id+3, 10*id+1))
		}
		got := replica.SplitRegion(old, regions)

		rule := covered
		check := func(ok bool, want, format string, args ...any) {
			t.Helper()
			if !ok {
				rule.Failed(t, fmt.Sprintf("SplitRegion of region 2 %v at %q", old.Range, tt.keys), want,
					fmt.Sprintf(format, args...))
			}
		}
		var order []uint64
		for _, r := range got {
			order = append(order, r.ID)
		}
		check(slices.IsSorted(order) && len(got) == 1+len(tt.keys),
			"first the rest of region 2, then the new regions", "regions %v", order)
		check(format(slices.Clone(got)) == tt.want, tt.want, "%s", format(slices.Clone(got)))
		rule = explain.NoRule
		check(slices.Equal(got[0].Peers, peers) && slices.Equal(got[0].Merged, old.Merged),
			"region 2 keeps everything but its end and Version",
			"%+v", got[0])
		check(slices.Equal(old.Peers, peers) && old.Epoch.Version == 5 && string(old.Range.End) == tt.end,
			"the argument is unchanged", "%+v", old)
		for _, r := range got[1:] {
			want := []region.Peer{{ID: 10*r.ID + 3, StoreID: 3}, {ID: 10*r.ID + 1, StoreID: 1}}
			check(slices.Equal(r.Peers, want), fmt.Sprintf("region %d has peers %v", r.ID, want), "%v", r.Peers)
		}
	}
}

// After three splits, every store has the same six regions and still has its data, and each region
// replicates new writes.
func TestSplitReachesAllStores(t *testing.T) {
	c := newCluster(t, covered, storetest.Options{Regions: 2})
	leader := c.Elect(1)
	putKeys(leader, "a", "ag", "ap", "b")
	data := leader.Pairs()
	split(leader, 1, "ag", "ap")
	split(leader, 2, "x")
	split(leader, 3, "ah")
	for _, s := range c.Stores {
		mustHave(s, `1 ["", "ag"), 3 ["ag", "ah"), 6 ["ah", "ap"), 4 ["ap", "b"), 2 ["b", "x"), 5 ["x", end)`)
		c.Check(s.Pairs() == data, "store "+fmt.Sprint(s.ID)+" still has "+data, "%s", s.Pairs())
		for _, r := range c.Regions() {
			peer := storetest.Peer(r.ID, s.ID)
			c.Check(s.View(r.ID).Peer == peer && record(s, r.ID).Peer == peer,
				fmt.Sprintf("store %d has peer %v of region %d", s.ID, peer, r.ID),
				"%v, and %v in its record", s.View(r.ID).Peer, record(s, r.ID).Peer)
		}
	}
	putKeys(leader, "a1", "ag1", "ah1", "ap1", "b1", "x1")
	c.Tick(2)
	for _, s := range c.Stores {
		c.Check(s.Pairs() == leader.Pairs(), "each region replicates to all stores: "+leader.Pairs(),
			"store %d has %s", s.ID, s.Pairs())
	}
}

// A split appends one entry, writes only to engine.Meta, and needs no snapshot.
func TestSplitCostsOneEntryAndNoData(t *testing.T) {
	c := newCluster(t, oneEntry, storetest.Options{})
	leader := c.Elect(1)
	putKeys(leader, "a", "g", "h", "p", "q")
	c.Tick(1)
	last := leader.LogState().Last.Index
	c.Before = func(s *storetest.Store, e store.Effect) {
		if w, ok := e.(store.WriteData); ok {
			for op := range w.Batch.Ops() {
				c.Check(op.CF == engine.Meta, fmt.Sprintf("store %d writes only records", s.ID), "it writes %s",
					storetest.FormatBatch(w.Batch))
			}
		}
	}
	split(leader, 1, "g", "p")
	for _, s := range c.Stores {
		c.Check(s.LogState().Last.Index == last+1,
			fmt.Sprintf("store %d has one more entry in region 1's log", s.ID), "%d more",
			s.LogState().Last.Index-last)
		c.Check(s.Core.Stats().SnapshotsTaken == 0, fmt.Sprintf("store %d doesn't need a snapshot",
			s.ID), "%d snapshots",
			s.Core.Stats().SnapshotsTaken)
	}
}

// The leader (store 1) or a follower (store 2) crashes before each of its effects in turn. After
// each crash, its disk has either just the old region or all three regions.
func TestCrashLeavesWholeSplitOrNothing(t *testing.T) {
	const before, after = `1 ["", end)`, `1 ["", "g"), 2 ["g", "p"), 3 ["p", end)`
	for _, id := range []uint64{1, 2} {
		create := func() (*storetest.Cluster, *storetest.Store) {
			c := newCluster(t, atomic, storetest.Options{})
			putKeys(c.Elect(1), "a", "h", "q")
			return c, c.Store(id)
		}
		run := func(c *storetest.Cluster, s *storetest.Store) {
			c.Store(1).Split(1, "g", "p")
			c.Run()
		}
		afterCrash := func(c *storetest.Cluster, s *storetest.Store) {
			got := recorded(s)
			c.Check(got == before || got == after,
				"after the crash, the disk has all of the split or none of it", "regions %s", got)
			c.Tick(60)
			want := after
			if s.ID == 1 && recorded(c.Store(2)) == before {
				want = before // the entry was lost with the leader
			}
			for _, s := range c.Stores {
				mustHave(s, want)
			}
			mustWork(c)
		}
		storetest.EachCrash(create, run, afterCrash)
	}
}

// mustWork stops the test unless every region has a leader and replicates to all stores.
func mustWork(c *storetest.Cluster) {
	c.T.Helper()
	defer c.Cite(together)()
	for _, r := range c.Regions() {
		i := slices.IndexFunc(c.Stores, func(s *storetest.Store) bool { return s.Leads(r.ID) })
		c.Check(i >= 0, fmt.Sprintf("region %d has a leader", r.ID), "%s", c)
		c.Stores[i].MustPut(string(r.Range.Start)+"!", "2")
	}
	c.Tick(3)
	for _, s := range c.Stores {
		c.Check(s.Pairs() == c.Store(1).Pairs(),
			"store 1 has the same data as store "+fmt.Sprint(s.ID)+": "+s.Pairs(), "%s", c.Store(1).Pairs())
	}
}

// The records of all the regions in a split must be written in one batch. Here, three 5 MiB writes
// precede the split and nearly fill a 16 MiB batch. The long split keys make the records too large
// to fit in the rest of that batch.
func TestRecordsAreOneBatch(t *testing.T) {
	c := newCluster(t, atomic, storetest.Options{Stores: 1})
	leader := c.Elect(1)
	var regions []command.NewRegion
	for i := range uint64(100) {
		regionID, peerID := 100+i, 1000+i
		start := fmt.Sprintf("%03d", i) + strings.Repeat("k", 7_000)
		regions = append(regions, newRegion(regionID, start, peerID))
	}

	records := map[*engine.Batch]int{} // the number of records in each batch that has any
	c.Before = func(s *storetest.Store, e store.Effect) {
		if w, ok := e.(store.WriteData); ok {
			for op := range w.Batch.Ops() {
				if op.CF == engine.Meta && op.Key[0] == 'r' { // a record key
					records[w.Batch]++
				}
			}
		}
	}

	large := strings.Repeat("v", 5<<20)
	puts := []*storetest.Request{leader.Put("a", large), leader.Put("b", large), leader.Put("c", large)}
	request := splitInto(leader, leader.Context(), regions...)
	c.MustSucceed(append(puts, request)...)
	c.Check(len(records) == 1, "one batch has the records of all 101 regions", "%d batches have records", len(records))
}

// The split and then two client writes are appended to the log before any of them is applied. Both
// writes carry the old epoch, so they fail with an EpochNotMatchError that lists the regions after
// the split.
func TestWritesBehindSplitFail(t *testing.T) {
	c := newCluster(t, rerouted, storetest.Options{})
	leader := c.Elect(1)
	request := leader.Split(1, "g")
	left := leader.Put("a", "1")
	right := leader.Put("h", "1")
	c.Tick(2)
	c.Check(request.OK(), "the split succeeds", "%s", request)
	mustNameAll(left)
	mustNameAll(right)
	for _, s := range c.Stores {
		c.Check(s.Pairs() == "", fmt.Sprintf("the writes change nothing on store %d", s.ID), "%s", s.Pairs())
	}
}

// A read that is still waiting when the split is applied must fail. By the time it is answered, its
// key may be in a new region with a different leader and a newer value.
func TestPendingReadsFailAtSplit(t *testing.T) {
	c := newCluster(t, rerouted, storetest.Options{})
	leader := c.Elect(1)
	leader.MustPut("h", "1")
	c.Network = storetest.DropTypes(raft.MsgHeartbeatResp)
	read := leader.Read("h")
	c.Run()
	c.MustWait(read, "no follower confirms the leader")
	c.MustSucceed(leader.Split(1, "g", "p"))
	mustNameAll(read)
}

// Other goroutines read the data directly while the published view has a lease. Once the split
// entry is sent, another store may apply it before the leader does, and a new region may accept
// writes. The leader must therefore revoke the lease before sending the entry.
func TestLeaseEndsBeforeSplitIsSent(t *testing.T) {
	c := newCluster(t, leaseEnds, storetest.Options{
		Config: func(cfg *store.Config) { cfg.Raft.ReadMode = raft.ReadLease },
	})
	leader := c.Elect(1)
	c.Tick(2)
	c.Check(leader.View().LeaseUntil > 0, "store 1 has a lease", "%s", leader)

	c.Network = storetest.DropTypes(raft.MsgAppResp)
	request := leader.Split(1, "g")
	sent := false
	before := leader.View().Region.Epoch
	c.Before = func(s *storetest.Store, e store.Effect) {
		if send, ok := e.(store.Send); ok && s == leader {
			for _, m := range send.Messages {
				sent = sent || len(m.Raft.Entries) > 0
			}
		}
		splitUnderWay := sent && leader.View().Region.Epoch == before
		c.Check(!splitUnderWay || leader.View().LeaseUntil == 0,
			"the lease is revoked before the split is sent",
			"it lasts until %v", leader.View().LeaseUntil)
	}
	c.Tick(3) // heartbeats are acknowledged, so raft has a lease
	c.Check(sent && !request.Answered(), "the split is sent but not committed", "sent: %t, %s", sent, request)

	c.Heal()
	c.Tick(10)
	c.Check(request.OK(), "the split succeeds", "%s", request)
	for _, id := range []uint64{1, 2} {
		c.Citing(explain.NoRule).Check(leader.View(id).LeaseUntil > 0,
			fmt.Sprintf("then region %d has a lease again", id), "%s", leader)
	}
}

func hasRoles(rec replica.Record, voters, learners []uint64) bool {
	return slices.Equal(rec.ConfState.Voters, voters) && slices.Equal(rec.ConfState.Learners, learners)
}

// Region 1 has learners on stores 2 and 4 when it is split. The new region must have its learners
// on the same stores.
func TestNewPeersKeepTheirRoles(t *testing.T) {
	c := newCluster(t, sameStores, storetest.Options{Extra: 1})
	leader := c.Elect(1)
	putKeys(leader, "a", "h")
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 4)))
	c.Tick(5)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 2)))
	split(leader, 1, "g")
	for _, s := range c.Stores {
		rec := record(s, 2)
		c.Check(rec.Peer == storetest.Peer(2, s.ID),
			fmt.Sprintf("store %d has peer %v of region 2", s.ID, storetest.Peer(2, s.ID)), "%v", rec.Peer)
		c.Check(hasRoles(rec, []uint64{21, 23}, []uint64{22, 24}),
			fmt.Sprintf("region 2 has voters 21 and 23 and learners 22 and 24 on store %d", s.ID),
			"%+v", rec.ConfState)
		rec = record(s, 1)
		c.Check(hasRoles(rec, []uint64{11, 13}, []uint64{12, 14}),
			fmt.Sprintf("region 1 keeps voters 11 and 13 and learners 12 and 14 on store %d", s.ID),
			"%+v", rec.ConfState)
	}
	leader.MustPut("i", "1")
	c.Tick(2)
	c.Check(c.Store(4).Get("i") == "1", "region 2's learner on store 4 receives i=1", "i=%s", c.Store(4).Get("i"))

	splitJointRegion(t)
}

// splitJointRegion splits region 1 while store 3's vote is moving to store 4. The new region must
// start in the same joint configuration.
func splitJointRegion(t *testing.T) {
	c := newCluster(t, sameStores, storetest.Options{Extra: 1})
	leader := c.Elect(1)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 4)))
	c.Tick(5)

	var first replica.Record // region 2's first record on store 1
	proposed := false
	c.After = func(s *storetest.Store, _ store.Effect) {
		switch {
		case s != leader:
		case !proposed && s.View().Joint != nil:
			proposed = true
			s.Split(1, "g")
			s.HandleInbox() // before raft appends the entry that leaves the joint configuration
		case first.Region.ID == 0:
			first = record(s, 2)
		}
	}
	c.MustSucceed(leader.ReplaceVoter(3, 4))
	c.Tick(5)

	want := fmt.Sprintf("%+v", raft.ConfState{
		Voters: []uint64{21, 22, 24}, VotersOutgoing: []uint64{21, 22, 23}, LearnersNext: []uint64{23}, AutoLeave: true,
	})
	got := fmt.Sprintf("%+v", first.ConfState)
	c.Check(got == want, "region 2 starts in the joint configuration "+want, "%s", got)
}

// Store 3 applies the removal of its peer, followed by a split. This can happen if the leader sends
// both entries before it has applied the removal itself. The new regions have no peer on store 3,
// so that store must delete their data.
func TestRemovedPeerGetsNoNewRegion(t *testing.T) {
	removal := removalOf(t, storetest.Peer(1, 3))
	c := newCluster(t, sameStores, storetest.Options{Regions: 2})
	leader, s := c.Elect(1), c.Store(3)
	putKeys(leader, "a", "ah", "aq", "b")
	c.Tick(1)
	c.Network = storetest.DropAll
	c.Logf("the next entries in region 1 remove peer 13 and split the region at ag and ap")
	afterRemoval := region.Epoch{ConfVer: 2, Version: 1}
	entry := splitEntry(c, afterRemoval, newRegion(8, "ag", 81, 82), newRegion(9, "ap", 91, 92))
	appendTo(s, removal, entry)
	c.Check(s.Core.Stats().Peers == 2 && len(s.Views) == 2, "store 3 has no peers for the new regions", "%s", s)
	c.Check(s.Pairs() == "default: a=1 b=1",
		"store 3 deletes the new regions' data and nothing else", "it has %s", s.Pairs())
	c.Check(recorded(s) == `1 ["", "ag"), 2 ["b", end)`,
		`store 3 records the regions 1 ["", "ag") and 2 ["b", end)`, "%s", recorded(s))
	s.Restart(storetest.KeepAll)
	c.Tick(60)
	c.Check(s.Core.Stats().Peers == 1 && s.Pairs() == "default: b=1",
		"eventually, store 3 has only region 2", "%s, data %s", s, s.Pairs())
}

// removalOf returns the log entry that region 1's leader proposes to remove a peer at epoch 1/1.
func removalOf(t *testing.T, peer region.Peer) raft.Entry {
	t.Helper()
	c := newCluster(t, sameStores, storetest.Options{})
	leader := c.Elect(1)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, peer))
	entries := leader.Entries()
	i := slices.IndexFunc(entries, func(e raft.Entry) bool { return e.Type == raft.EntryConfChange })
	c.Check(i >= 0, "the leader's log has the removal", "%s", storetest.FormatEntries(entries))
	return entries[i]
}
