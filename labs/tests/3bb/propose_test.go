// Which splits are proposed, and which of two competing splits wins.
//
// newRegion(id, start, peerIDs...) describes a region created by a split. If no peer ids are given,
// region 9 gets peers 91, 92 and 93. In a three-region cluster, region 2 covers the keys from "b"
// to "c" and has peers 21, 22 and 23. A split may create at most 2,048 regions, and the split keys
// may total at most 1 MiB.

package stage3bb_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/store/storetest"
	"tinykv/kv/region"
	"tinykv/raft"
)

// manyRegions returns n regions that start inside region 2 of a multi-region cluster. Each start
// key is keyBytes bytes long.
func manyRegions(n, keyBytes int) []command.NewRegion {
	var regions []command.NewRegion
	for i := range uint64(n) {
		regions = append(regions, newRegion(100+i, fmt.Sprintf("b%0*d", keyBytes-1, i)))
	}
	return regions
}

// The leader rejects each of these splits of region 2 without proposing anything.
func TestImpossibleSplitsAreRefused(t *testing.T) {
	c := newCluster(t, possible, storetest.Options{Regions: 3})
	leader := c.Elect(1)
	last := leader.LogState(2).Last
	for _, tt := range []struct {
		name    string
		regions []command.NewRegion
	}{
		{"without a key", nil},
		{"at the start of the region", []command.NewRegion{newRegion(9, "b")}},
		{"at a key before the region", []command.NewRegion{newRegion(9, "a")}},
		{"at the end of the region", []command.NewRegion{newRegion(9, "c")}},
		{"at a key after the region", []command.NewRegion{newRegion(9, "d")}},
		{"at the empty key", []command.NewRegion{newRegion(9, "")}},
		{"at two keys, the second outside the region", []command.NewRegion{newRegion(8, "bb"), newRegion(9, "cc")}},
		{"at keys in descending order", []command.NewRegion{newRegion(8, "bb"), newRegion(9, "ba")}},
		{"at the same key twice", []command.NewRegion{newRegion(8, "bb"), newRegion(9, "bb")}},
		{"at a key that is too long for the engine",
			[]command.NewRegion{newRegion(9, "b"+strings.Repeat("b", engine.MaxKeySize))}},
		{"into 2,049 new regions", manyRegions(2049, 5)},
		{"at keys totalling more than 1 MiB", manyRegions(65, engine.MaxKeySize)},
		{"with region id 0", []command.NewRegion{newRegion(0, "bb", 91, 92, 93)}},
		{"with the region's own id", []command.NewRegion{newRegion(2, "bb", 91, 92, 93)}},
		{"with the same region id twice", []command.NewRegion{newRegion(9, "bb"), newRegion(9, "bc", 81, 82, 83)}},
		{"with two peers instead of three", []command.NewRegion{newRegion(9, "bb", 91, 92)}},
		{"with four peers instead of three", []command.NewRegion{newRegion(9, "bb", 91, 92, 93, 94)}},
		{"with peer id 0", []command.NewRegion{newRegion(9, "bb", 91, 0, 93)}},
		{"with the same peer id twice", []command.NewRegion{newRegion(9, "bb", 91, 92, 91)}},
		{"with one of the region's own peer ids", []command.NewRegion{newRegion(9, "bb", 91, 22, 93)}},
		{"with a peer id from another new region",
			[]command.NewRegion{newRegion(8, "bb"), newRegion(9, "bc", 91, 82, 93)}},
	} {
		r := splitInto(leader, leader.Context(2), tt.regions...)
		c.Run()
		c.Check(errors.Is(r.Err(), store.ErrBadSplit), "a split "+tt.name+" fails with ErrBadSplit", "%s", r)
		c.Check(leader.LogState(2).Last == last, "the leader proposes nothing", "its log ends at %s",
			storetest.FormatPosition(leader.LogState(2).Last))
	}
}

// Splits that are just within the limits succeed.
func TestLargestSplitsAreAccepted(t *testing.T) {
	for _, tt := range []struct {
		name    string
		regions []command.NewRegion
	}{
		{"at the first key after the start of the region", []command.NewRegion{newRegion(9, "b\x00")}},
		{"at the longest allowed key", []command.NewRegion{newRegion(9, "b"+strings.Repeat("b", engine.MaxKeySize-1))}},
		{"into 2,048 new regions", manyRegions(2048, 5)},
	} {
		c := newCluster(t, possible, storetest.Options{Regions: 3})
		leader := c.Elect(1)
		r := splitInto(leader, leader.Context(2), tt.regions...)
		c.Run()
		c.Check(r.OK(), "a split "+tt.name+" succeeds", "%s", r)
		c.Check(len(leader.Views) == 3+len(tt.regions), fmt.Sprintf("then there are %d regions", 3+len(tt.regions)),
			"%d", len(leader.Views))
	}
}

// A leader doesn't propose anything during a leadership transfer.
func TestSplitDuringLeadershipTransferIsRefused(t *testing.T) {
	c := newCluster(t, explain.NoRule, storetest.Options{})
	leader := c.Elect(1)
	c.Network = storetest.DropTypes(raft.MsgTimeoutNow)
	c.MustSucceed(leader.TransferLeader(c.Store(2)))
	r := leader.Split(1, "g")
	c.Run()
	_, ok := storetest.ErrorAs[*region.BusyError](r)
	c.Check(ok, "the split fails with BusyError so that the client retries", "%s", r)
}

// Vote requests are dropped, so the new region has no leader and commits nothing.
func TestSplitWaitsForTheLastOne(t *testing.T) {
	c := newCluster(t, settled, storetest.Options{})
	leader := c.Elect(1)
	c.Network = storetest.DropTypes(raft.MsgPreVote, raft.MsgVote)
	c.MustSucceed(leader.Split(1, "g"))
	r := leader.Split(1, "c")
	c.Run()
	_, ok := storetest.ErrorAs[*region.BusyError](r)
	c.Check(ok, "the second split fails with BusyError", "%s", r)
}

// Two operators each request a split at the same epoch. Both entries are in the log before the
// first is applied. The first split advances the epoch, so the second must have no effect.
func TestSecondSplitChangesNothing(t *testing.T) {
	c := newCluster(t, oneWins, storetest.Options{})
	leader := c.Elect(1)
	first := splitInto(leader, leader.Context(), newRegion(8, "g"))
	second := splitInto(leader, leader.Context(), newRegion(9, "c"))
	c.Tick(2)
	c.Check(first.OK(), "the first split succeeds", "%s", first)
	mustNameAll(second)
	for _, s := range c.Stores {
		mustHave(s, `1 ["", "g"), 8 ["g", end)`)
	}
}

// A split carries one new peer id for each peer the region had when the split was proposed. If a
// membership change is applied first, those ids may no longer match the peers, so the split must
// have no effect.
func TestSplitBehindMembershipChangeChangesNothing(t *testing.T) {
	c := newCluster(t, oneWins, storetest.Options{Extra: 1})
	leader := c.Elect(1)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeAddLearner, storetest.Peer(1, 4)))
	c.Tick(5)
	promoted := leader.ChangePeer(raft.ConfChangeAddNode, storetest.Peer(1, 4))
	behind := splitInto(leader, leader.Context(), newRegion(9, "g", 91, 92, 93, 94))
	c.Tick(2)
	c.Check(promoted.OK(), "the change succeeds", "%s", promoted)
	c.Check(!behind.OK(), "the split fails", "%s", behind)
	mustNameAll(behind)
	for _, s := range c.Stores {
		mustHave(s, `1 ["", end)`)
	}
}

// The log contains an impossible split, which no correct leader would propose. All replicas must
// handle the entry the same way: skip it and apply the entries after it.
func TestImpossibleSplitChangesNothingWhenApplied(t *testing.T) {
	for _, tt := range []struct {
		name    string
		regions []command.NewRegion
	}{
		{"at out-of-order keys", []command.NewRegion{newRegion(8, "p"), newRegion(9, "g")}},
		{"with too few peers", []command.NewRegion{newRegion(9, "g", 91)}},
		{"into a region with the same id", []command.NewRegion{newRegion(1, "g", 91, 92, 93)}},
	} {
		c := newCluster(t, oneWins, storetest.Options{})
		c.Network = storetest.DropAll
		s := c.Store(2)
		c.Logf("region 1's log has a split %s", tt.name)
		noOp := raft.Entry{}                      // a new leader's first entry
		put := storetest.PutEntry(0, 0, "a", "1") // appendTo sets the index and term
		appendTo(s, noOp, splitEntry(c, firstEpoch, tt.regions...), put)
		mustHave(s, `1 ["", end)`)
		c.Check(s.Get("a") == "1", "store 2 applies the next entry: a=1", "a=%s", s.Get("a"))
		c.Logf("region 1's log has a valid split")
		appendTo(s, noOp, splitEntry(c, firstEpoch, newRegion(9, "g")))
		c.Check(len(s.Views) == 2, "store 2 has two regions", "%s", s)
	}
}

// All regions that result from a split have the same epoch. Version increases by the number of new
// regions, and ConfVer is unchanged. The test first removes a peer, so region 1 has ConfVer 2 and
// Version 1 before the splits.
func TestEpochAfterSplit(t *testing.T) {
	c := newCluster(t, newer, storetest.Options{Regions: 2})
	leader := c.Elect(1)
	c.MustSucceed(leader.ChangePeer(raft.ConfChangeRemoveNode, storetest.Peer(1, 3)))
	for _, tt := range []struct {
		keys  []string
		epoch region.Epoch
	}{
		{[]string{"ag", "ap", "ax"}, region.Epoch{ConfVer: 2, Version: 4}},
		{[]string{"ac"}, region.Epoch{ConfVer: 2, Version: 5}},
	} {
		before := c.Regions()
		split(leader, 1, tt.keys...)
		for _, r := range c.Regions() {
			existed := slices.ContainsFunc(before, func(old region.Region) bool { return old.ID == r.ID })
			if existed && r.ID != 1 {
				continue // not affected by this split
			}
			for _, s := range []*storetest.Store{leader, c.Store(2)} {
				c.Check(s.View(r.ID).Region.Epoch == tt.epoch && record(s, r.ID).Region.Epoch == tt.epoch,
					fmt.Sprintf("region %d has epoch %v on store %d", r.ID, tt.epoch, s.ID),
					"%v, and %v in its record", s.View(r.ID).Region.Epoch,
					record(s, r.ID).Region.Epoch)
			}
		}
	}
	c.Check(leader.View(2).Region.Epoch == firstEpoch, "region 2 keeps epoch 1/1", "%v", leader.View(2).Region.Epoch)
}
