// A random history of splits, merges and membership changes. Heartbeats arrive late, twice and in any order.

package stage3ca_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"tinykv/kv/region"
	"tinykv/labs/tests/explain"
	"tinykv/scheduler/cluster"
)

func TestHeartbeatsInAnyOrder(t *testing.T) {
	for _, seed := range explain.Seeds(100) {
		h := newHarness(t, converges)
		h.Notes = []string{explain.Replay(t, "3ca", seed)}
		h.runHistory(rand.New(rand.NewPCG(seed, 0)))
	}
}

func (h *harness) runHistory(rng *rand.Rand) {
	h.T.Helper()
	truth := h.Regions()
	sent := slices.Clone(truth) // every state of every region
	nextID := uint64(100)
	for range 60 {
		changeRegions(rng, &truth, &sent, &nextID)
		for range rng.IntN(4) {
			r := sent[rng.IntN(len(sent))]
			h.deliver(cluster.RegionInfo{Region: r, Leader: r.Peers[rng.IntN(len(r.Peers))], ApproximateSize: rng.Uint64N(100)})
		}
	}
	rng.Shuffle(len(truth), func(i, j int) { truth[i], truth[j] = truth[j], truth[i] })
	for _, r := range truth {
		h.Logf("heartbeat %v", describe(r))
		_, err := h.RegionHeartbeat(cluster.RegionInfo{Region: r})
		h.Check(err == nil, "the current state of the region is accepted", "%s", explain.Error(err))
	}
	slices.SortFunc(truth, func(a, b region.Region) int { return bytes.Compare(a.Range.Start, b.Range.Start) })
	h.Check(fmt.Sprint(h.Regions()) == fmt.Sprint(truth), fmt.Sprint(truth), "%v", h.Regions())
}

func describe(r region.Region) string {
	return fmt.Sprintf("%d %s-%s %v", r.ID, dot(r.Range.Start), dot(r.Range.End), r.Epoch)
}

// changeRegions makes a random split, merge or membership change.
func changeRegions(rng *rand.Rand, truth, sent *[]region.Region, nextID *uint64) {
	i := rng.IntN(len(*truth))
	r := (*truth)[i]
	switch rng.IntN(3) {
	case 0: // split
		at := []byte(fmt.Sprintf("%04d", rng.IntN(10000)))
		if !r.Range.Contains(at) || bytes.Equal(at, r.Range.Start) {
			return
		}
		left, right := r, r
		*nextID++
		right.ID = *nextID
		left.Range.End, right.Range.Start = at, at
		left.Epoch.Version++
		right.Epoch.Version++
		*truth = slices.Replace(*truth, i, i+1, left, right)
		*sent = append(*sent, left, right)
	case 1: // merge with the next region; either id may remain
		if i+1 == len(*truth) {
			return
		}
		next := (*truth)[i+1]
		merged := r
		if rng.IntN(2) == 0 {
			merged = next
		}
		merged.Range = region.Range{Start: r.Range.Start, End: next.Range.End}
		merged.Epoch.Version = max(r.Epoch.Version, next.Epoch.Version) + 1
		*truth = slices.Replace(*truth, i, i+2, merged)
		*sent = append(*sent, merged)
	case 2: // membership
		*nextID++
		r.Peers = append(slices.Clone(r.Peers), region.Peer{ID: *nextID, StoreID: *nextID})
		r.Epoch.ConfVer++
		(*truth)[i] = r
		*sent = append(*sent, r)
	}
}

// deliver delivers a heartbeat and checks the view.
func (h *harness) deliver(info cluster.RegionInfo) {
	h.T.Helper()
	rule := h.Rule
	defer func() { h.Rule = rule }()
	r := info.Region
	before, known := h.RegionByID(r.ID)
	h.Logf("heartbeat %s", describe(r))
	_, err := h.RegionHeartbeat(info)
	h.Check(err == nil || errors.Is(err, cluster.ErrStale), "the heartbeat is accepted or stale", "%s", explain.Error(err))
	after, ok := h.RegionByID(r.ID)
	h.Rule = newest
	h.Check(!known || ok && !after.Region.Epoch.OlderThan(before.Region.Epoch), "the epoch doesn't decrease", "%v after %v", after.Region.Epoch,
		before.Region.Epoch)
	h.Rule = disjoint
	regions := h.Regions()
	for i := 1; i < len(regions); i++ {
		a, b := regions[i-1].Range, regions[i].Range
		h.Check(len(a.End) > 0 && bytes.Compare(a.End, b.Start) <= 0, "no two regions overlap", "%d %v and %d %v", regions[i-1].ID, a, regions[i].ID, b)
	}
	h.Rule = found
	for _, r := range regions {
		info, _ := h.RegionByKey(r.Range.Start)
		h.Check(info.Region.ID == r.ID, fmt.Sprintf("region %d is found by its first key", r.ID), "region %d", info.Region.ID)
	}
	h.Rule = loads
	h.checkLoads()
}

// checkLoads compares the loads of the stores with a sum over all regions.
func (h *harness) checkLoads() {
	h.T.Helper()
	want := map[uint64]cluster.Load{}
	for _, info := range h.ScanRegions(region.Range{}, math.MaxInt) {
		for _, p := range info.Region.Peers {
			l := want[p.StoreID]
			l.Replicas++
			l.Bytes += int64(info.ApproximateSize)
			if p == info.Leader {
				l.Leaders++
			}
			want[p.StoreID] = l
		}
	}
	for _, s := range h.Stores() {
		h.Check(s.Load == want[s.Store.ID], fmt.Sprintf("the load of store %d is %+v", s.Store.ID, want[s.Store.ID]), "%+v", s.Load)
	}
}

func TestLoadOfAStore(t *testing.T) {
	h := newHarness(t, loads)
	for _, step := range []struct {
		text string
		size uint64
		want cluster.Load
	}{
		{"1 .-. 1/1 11 11 5", 100, cluster.Load{Replicas: 1, Leaders: 1, Bytes: 100}},
		{"1 .-. 2/1 11,12 12 6", 120, cluster.Load{Replicas: 1, Bytes: 120}},
		{"2 g-. 2/2 21,22 21 5", 50, cluster.Load{Replicas: 1, Leaders: 1, Bytes: 50}}, // region 1 is outdated
		{"1 .-g 2/2 12,11 11 7", 70, cluster.Load{Replicas: 2, Leaders: 2, Bytes: 120}},
		{"1 .-g 3/2 12 12 8", 70, cluster.Load{Replicas: 1, Leaders: 1, Bytes: 50}},
	} {
		info := parse(t, step.text)
		info.ApproximateSize = step.size
		h.Logf("heartbeat %s, %d bytes", step.text, step.size)
		_, err := h.RegionHeartbeat(info)
		h.Must("the heartbeat", err)
		got := h.Stores()[0].Load
		h.Check(got == step.want, fmt.Sprintf("store 1 has %+v", step.want), "%+v", got)
	}
}
