// Package stage3ca_test grades exercise 3ca: the scheduler's view of the regions, built from
// heartbeats that arrive late, twice and in any order.
//
// A heartbeat is written as "2 g-p 1/3 21,22 21 5": region 2 covers the keys from g to p and has
// epoch 1/3 (ConfVer/Version) and peers 21 and 22, with 21 as the leader in term 5. A dot marks an
// open end of the key space. The last digit of a peer id is its store.
package stage3ca_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// The rules from handout 3ca.
var (
	newest = explain.Rule{ID: "INV-3ca.1",
		Says: "the view keeps the newest state of a region: epoch first, then term"}
	disjoint = explain.Rule{ID: "INV-3ca.2",
		Says: "regions in the view never overlap: the one with the higher version wins"}
	consistent = explain.Rule{ID: "INV-3ca.3",
		Says: "an epoch has one range and one set of peers: a heartbeat that says otherwise is refused"}
	reported = explain.Rule{ID: "INV-3ca.4",
		Says: "the result of a heartbeat says what has changed"}
	found = explain.Rule{ID: "INV-3ca.5",
		Says: "each known region can be found by its keys, in key order"}
	loads = explain.Rule{ID: "INV-3ca.6",
		Says: "a store's load is the sum over the regions that have a peer on it"}
	converges = explain.Rule{ID: "INV-3ca.7",
		Says: "once each region has reported its current state, the view is correct, no matter what arrived before"}
	quick = explain.Rule{ID: "INV-3ca.8",
		Says: "a lookup among 100,000 regions costs only a binary search"}
)

// harness wraps the scheduler view under test.
type harness struct {
	explain.History
	*cluster.Cluster
}

// stores is the number of stores in a new harness.
const stores = 4

// newHarness returns a cluster with stores 1 to 4 and region 1, whose only peer is 11.
func newHarness(t testing.TB, rule explain.Rule) *harness {
	t.Helper()
	h := &harness{History: explain.History{T: t, Rule: rule}}
	c, err := cluster.New(cluster.Meta{ClusterID: 7}, nil)
	h.Must("cluster.New", err)
	firstRegion := parse(t, "1 .-. 1/1 11 11 5").Region
	change, err := c.Bootstrap(cluster.Store{ID: 1, Address: "127.0.0.1:20160"}, firstRegion)
	h.Must("Bootstrap", err)
	c.Commit(change)
	for id := uint64(2); id <= stores; id++ {
		change, err = c.PutStore(cluster.Store{ID: id, Address: fmt.Sprintf("127.0.0.%d:20160", id)})
		h.Must("PutStore", err)
		c.Commit(change)
	}
	h.Cluster = c
	h.Logf("region 1 has all keys, peer 11 and epoch 1/1 (ConfVer/Version)")
	return h
}

// parse returns the heartbeat described by a string such as "2 g-p 1/3 21,22 21 5". A leader of 0
// means there is none.
func parse(t testing.TB, text string) cluster.RegionInfo {
	t.Helper()
	var bounds, peers string
	var info cluster.RegionInfo
	var leader uint64
	r := &info.Region
	_, err := fmt.Sscanf(strings.ReplaceAll(text, "/", " "), "%d %s %d %d %s %d %d",
		&r.ID, &bounds, &r.Epoch.ConfVer, &r.Epoch.Version, &peers, &leader, &info.Term)
	if err != nil {
		t.Fatalf("bad heartbeat %q: %v", text, err)
	}

	r.Range = parseRange(bounds)
	for p := range strings.SplitSeq(peers, ",") {
		var id uint64
		fmt.Sscan(p, &id)
		r.Peers = append(r.Peers, region.Peer{ID: id, StoreID: id % 10})
	}
	if leader != 0 {
		info.Leader = region.Peer{ID: leader, StoreID: leader % 10}
	}
	return info
}

// heartbeat delivers a heartbeat and returns ok, stale or invalid.
func (h *harness) heartbeat(text string) (cluster.HeartbeatResult, string) {
	h.T.Helper()
	info := parse(h.T, text)
	h.Logf("heartbeat of %s", format(info))
	return h.send(info)
}

// accepted delivers a heartbeat and fails the test if the view rejects it. The failure cites the
// rule that makes the heartbeat newer, whichever rule the test is about.
func (h *harness) accepted(text string) cluster.HeartbeatResult {
	h.T.Helper()
	_, known := h.RegionByID(parse(h.T, text).Region.ID)
	result, verdict := h.heartbeat(text)
	if verdict != "ok" {
		h.Rule = disjoint
		if known {
			h.Rule = newest
		}
		h.Check(false, "the view accepts the heartbeat", "it is refused: %s", verdict)
	}
	return result
}

// send delivers a heartbeat without logging it. It returns the result and one of ok, stale or
// invalid.
func (h *harness) send(info cluster.RegionInfo) (cluster.HeartbeatResult, string) {
	result, err := h.RegionHeartbeat(info)
	switch {
	case err == nil:
		return result, "ok"
	case errors.Is(err, cluster.ErrStale):
		return result, "stale"
	case errors.Is(err, cluster.ErrInvalid):
		return result, "invalid"
	}
	return result, "an undocumented error: " + err.Error()
}

// layout returns the regions in key order: "1:.-g 2:g-.".
func (h *harness) layout() string {
	var words []string
	for _, r := range h.Regions() {
		words = append(words, fmt.Sprintf("%d:%s-%s", r.ID, dot(r.Range.Start), dot(r.Range.End)))
	}
	return strings.Join(words, " ")
}

// inWords turns the layout "1:.-g" into `the view has region 1 ["", "g")`.
func inWords(layout string) string {
	var regions []string
	for word := range strings.FieldsSeq(layout) {
		id, bounds, _ := strings.Cut(word, ":")
		regions = append(regions, fmt.Sprintf("region %s %v", id, parseRange(bounds)))
	}
	return "the view has " + cmp.Or(strings.Join(regions, ", "), "no region")
}

// parseRange returns the range described by a string such as ".-g".
func parseRange(bounds string) region.Range {
	start, end, _ := strings.Cut(strings.ReplaceAll(bounds, ".", ""), "-")
	return region.Range{Start: []byte(start), End: []byte(end)}
}

// dot formats a range bound. The empty key (an open end) becomes a dot.
func dot(key []byte) string {
	if len(key) == 0 {
		return "."
	}
	return strings.Trim(fmt.Sprintf("%q", key), `"`)
}

// play runs each named script on a new cluster. A step such as "1 .-g 1/2 11 11 5 -> ok 1:.-g"
// consists of a heartbeat, the expected result and the expected region layout afterwards.
func play(t *testing.T, rule explain.Rule, scripts map[string][]string) {
	t.Helper()
	for name, steps := range explain.InOrder(scripts) {
		h := newHarness(t, rule)
		h.Notes = []string{"case: " + name}
		for _, step := range steps {
			text, want, _ := strings.Cut(step, " -> ")
			text = strings.Join(strings.Fields(text), " ")
			_, known := h.RegionByID(parse(t, text).Region.ID)
			_, result := h.heartbeat(text)
			wantResult, wantLayout, _ := strings.Cut(want, "  ")
			if known && result != wantResult && wantResult != "invalid" {
				h.Rule = newest
			}
			h.Check(result == wantResult && h.layout() == wantLayout,
				wantResult+"; "+inWords(wantLayout), "%s; %s", result, inWords(h.layout()))
		}
	}
}
