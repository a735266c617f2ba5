// Finding regions in the view: by key, by the next region's key, and by range.
//
// "2:g-p" is region 2 with the keys from g to p, and a dot marks an open end. See harness_test.go
// for the heartbeat notation. In the tables, region id 0 means the lookup finds no region.

package stage3ca_test

import (
	"fmt"
	"strings"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/region"
	"tinykv/scheduler/cluster"
)

// threeRegions returns a cluster with regions 1:.-g 2:g-p 4:t-. and a gap from p to t.
func threeRegions(t *testing.T, rule explain.Rule) *harness {
	t.Helper()
	h := newHarness(t, rule)
	for _, text := range []string{"1 .-g 1/2 11 11 5", "2 g-p 1/3 21 21 5", "4 t-. 1/4 41 41 5"} {
		h.accepted(text)
	}
	const want = "1:.-g 2:g-p 4:t-."
	h.Check(h.layout() == want, inWords(want), "%s", inWords(h.layout()))
	return h
}

func TestRegionIsFoundByItsKeys(t *testing.T) {
	h := threeRegions(t, found)
	steps := h.Steps()
	for key, want := range explain.InOrder(map[string]uint64{
		"":      1,
		"a":     1,
		"f\xff": 1,
		"g":     2,
		"o":     2,
		"p":     0,
		"s":     0,
		"t":     4,
		"\xff":  4,
	}) {
		h.ForgetSteps(steps)
		h.Logf("RegionByKey(%q)", key)
		got, ok := h.RegionByKey([]byte(key))
		h.Check(got.Region.ID == want && ok == (want != 0), fmt.Sprintf("region %d (0: unknown)", want),
			"region %d, %v", got.Region.ID, ok)
	}
}

// PreviousRegion finds the region that ends where the key's region starts. It finds nothing for
// keys in region 1 (the first region), for "p" (which is in the gap) or for keys in region 4 (which
// follows the gap).
func TestPreviousRegion(t *testing.T) {
	h := threeRegions(t, found)
	steps := h.Steps()
	previous := map[string]uint64{"": 0, "a": 0, "g": 1, "o": 1, "p": 0, "t": 0, "\xff": 0}
	for key, want := range explain.InOrder(previous) {
		h.ForgetSteps(steps)
		h.Logf("PreviousRegion(%q)", key)
		got, ok := h.PreviousRegion([]byte(key))
		h.Check(got.Region.ID == want && ok == (want != 0), fmt.Sprintf("region %d (0: none, or unknown)", want),
			"region %d, %v", got.Region.ID, ok)
	}
}

func TestScanRegions(t *testing.T) {
	h := threeRegions(t, found)
	steps := h.Steps()
	for _, q := range []struct {
		start, end string
		limit      int
		want       string // the region ids
	}{
		{"", "", 10, "1 2 4"},
		{"", "", 2, "1 2"},
		{"", "", 0, ""},
		{"", "", -1, ""},
		{"a", "b", 10, "1"},
		{"a", "g", 10, "1"}, // the end is exclusive
		{"a", "h", 10, "1 2"},
		{"g", "", 10, "2 4"},
		{"p", "t", 10, ""}, // the gap
		{"q", "u", 10, "4"},
		{"z", "", 10, "4"},
		{"h", "b", 10, ""}, // the end is before the start
	} {
		h.ForgetSteps(steps)
		h.Logf("ScanRegions(%q to %q, limit %d)", q.start, q.end, q.limit)
		var ids []string
		for _, info := range h.ScanRegions(region.Range{Start: []byte(q.start), End: []byte(q.end)}, q.limit) {
			ids = append(ids, fmt.Sprint(info.Region.ID))
		}
		got := strings.Join(ids, " ")
		h.Check(got == q.want, "the regions "+q.want, "%s", got)
	}
}

// A linear search takes a thousand times as long as a binary search and exceeds the test's time
// limit.
func TestLookupAmongManyRegions(t *testing.T) {
	const regions, lookups = 100_000, 100_000
	all := make([]region.Region, regions)
	key := func(i int) []byte { return fmt.Appendf(nil, "%06d", i) }
	for i := range all {
		all[i] = region.Region{
			ID:    uint64(i + 1),
			Epoch: region.Epoch{ConfVer: 1, Version: 1},
			Range: region.Range{Start: key(i), End: key(i + 1)},
			Peers: []region.Peer{{ID: uint64(regions + i + 1), StoreID: 1}},
		}
	}

	h := explain.History{T: t, Rule: quick}
	c, err := cluster.New(cluster.Meta{ClusterID: 7, Bootstrapped: true}, all)
	h.Must("cluster.New", err)
	h.Logf("%d lookups among %d regions", lookups, regions)
	for i := range lookups {
		info, _ := c.RegionByKey(key(i % regions))
		if info.Region.ID != uint64(i%regions+1) {
			h.Check(false, fmt.Sprintf("region %d", i+1), "region %d", info.Region.ID)
		}
	}
}

func TestKeyAfterTheLastRegionHasNoPrevious(t *testing.T) {
	h := newHarness(t, found)
	h.accepted("1 .-g 1/2 11 11 5")
	h.Logf(`PreviousRegion("x")`)
	got, ok := h.PreviousRegion([]byte("x"))
	h.Check(!ok, "false, because the key's region is unknown", "region %d", got.Region.ID)
	h.accepted("2 g-. 1/2 21 21 5")
	h.Logf(`PreviousRegion("x")`)
	got, _ = h.PreviousRegion([]byte("x"))
	h.Check(got.Region.ID == 1, "region 1, now that the key's region is known", "region %d", got.Region.ID)
}
