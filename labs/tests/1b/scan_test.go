// Scans: ranges, directions, limits and costs.

package stage1b_test

import (
	"fmt"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
)

// newScanHarness returns a service with keys b, d, f and h in the default column family. It also
// has keys that a scan of default must not return: the deleted key e, and keys in lock and write.
func newScanHarness(t *testing.T) *harness {
	h := newHarness(t, exactScan)
	h.batchPut(pair{"b", "2"}, pair{"d", "4"}, pair{"f", "6"}, pair{"h", "8"}, pair{"e", "x"})
	h.del("e")
	h.requireOK(h.tryBatchPut("lock", pair{"a", "l"}, pair{"c", "l"}, pair{"z", "l"}))
	h.requireOK(h.tryBatchPut("write", pair{"a", "w"}, pair{"g", "w"}, pair{"z", "w"}))
	return h
}

// The pairs that newScanHarness leaves in the default column family.
var pairB, pairD, pairF, pairH = pair{"b", "2"}, pair{"d", "4"}, pair{"f", "6"}, pair{"h", "8"}

func TestScanForward(t *testing.T) {
	h := newScanHarness(t)
	for _, c := range []struct {
		start, end string
		want       []pair
	}{
		{"", "", []pair{pairB, pairD, pairF, pairH}},
		{"b", "h", []pair{pairB, pairD, pairF}}, // the range includes its start and excludes its end
		{"c", "g", []pair{pairD, pairF}},
		{"b\x00", "h\x00", []pair{pairD, pairF, pairH}}, // the next page starts after the last key
		{"d", "", []pair{pairD, pairF, pairH}},
		{"", "d", []pair{pairB}},
		{"d", "d", nil},
		{"i", "", nil},
		{"", "a", nil},
		{"d", "d\x00", []pair{pairD}},
		{"\xff", "", nil},
	} {
		h.requireScan(query{start: c.start, end: c.end, limit: 100}, c.want...)
	}
	h.requireAllClosed()
}

func TestScanReverse(t *testing.T) {
	h := newScanHarness(t)
	for _, c := range []struct {
		start, end string // the scan runs backwards, so start is the upper bound
		want       []pair
	}{
		{"", "", []pair{pairH, pairF, pairD, pairB}},
		{"h", "b", []pair{pairF, pairD, pairB}}, // the range excludes its start and includes its end
		{"h\x00", "b", []pair{pairH, pairF, pairD, pairB}},
		{"g", "c", []pair{pairF, pairD}},
		{"f", "", []pair{pairD, pairB}},
		{"", "f", []pair{pairH, pairF}},
		{"", "b\x00", []pair{pairH, pairF, pairD}},
		{"d", "d", nil},
		{"b", "", nil},
		{"", "i", nil},
		{"d\x00", "d", []pair{pairD}},
		{"\xff\xff", "", []pair{pairH, pairF, pairD, pairB}},
	} {
		h.requireScan(query{start: c.start, end: c.end, limit: 100, reverse: true}, c.want...)
	}
	h.requireAllClosed()
}

func TestScanLimit(t *testing.T) {
	h := newScanHarness(t)
	up := []pair{pairB, pairD, pairF, pairH}
	down := []pair{pairH, pairF, pairD, pairB}
	for limit := range uint32(6) { // limit 0 returns no pairs
		n := min(int(limit), len(up))
		h.requireScan(query{limit: limit}, up[:n]...)
		h.requireScan(query{limit: limit, reverse: true}, down[:n]...)

		// limited truncates the pairs in a range to the limit.
		limited := func(pairs ...pair) []pair { return pairs[:min(int(limit), len(pairs))] }
		h.requireScan(query{start: "c", limit: limit}, limited(pairD, pairF, pairH)...)
		h.requireScan(query{start: "g", limit: limit, reverse: true}, limited(pairF, pairD, pairB)...)
		h.requireScan(query{start: "c", end: "g", limit: limit}, limited(pairD, pairF)...)
	}
	h.requireScan(query{limit: raw.MaxScanLimit}, up...)
	h.requireAllClosed()

	h.rule = bounded
	// These limits are too high. The last two become negative if the service converts them to
	// int32. A response may contain one pair, which carries the error.
	for _, limit := range []uint32{raw.MaxScanLimit + 1, 1<<31 - 1, 1 << 31, 1<<32 - 1} {
		if got, failed := h.scan(query{limit: limit}); !failed.any() || len(got) > 1 {
			h.fail(fmt.Sprintf("an error: the maximum limit is %d", raw.MaxScanLimit),
				fmt.Sprintf("%v, %s", failed, list(got)))
		}
		h.requireAllClosed()
	}
}

func TestScanKeysOnly(t *testing.T) {
	h := newScanHarness(t)
	h.rule = explain.NoRule
	for _, reverse := range []bool{false, true} {
		want := []pair{{"b", ""}, {"d", ""}, {"f", ""}, {"h", ""}}
		if reverse {
			slices.Reverse(want)
		}
		h.requireScan(query{limit: 10, keyOnly: true, reverse: reverse}, want...)
		h.requireScan(query{limit: 3, keyOnly: true, reverse: reverse}, want[:3]...)
	}
}

// TestScanByPages reads 23 pairs in pages of 5, first forwards and then backwards. Each scan
// resumes just past the last key of the previous page.
func TestScanByPages(t *testing.T) {
	h := newHarness(t, exactScan)
	var all []pair
	for i := range 23 {
		all = append(all, pair{fmt.Sprintf("k%02d", i), fmt.Sprint(i)})
	}
	h.batchPut(all...)

	const pageSize = 5
	var got []pair
	start := ""
	for len(got) <= len(all) { // the condition guards against an endless scan
		page, failed := h.scan(query{start: start, limit: pageSize})
		h.requireOK(failed)
		got = append(got, page...)
		if len(page) < pageSize {
			break
		}
		start = page[pageSize-1].k + "\x00" // the smallest key after the page
	}
	h.requirePairs(all, got)

	got = nil
	start = ""
	for len(got) <= len(all) {
		page, failed := h.scan(query{start: start, limit: pageSize, reverse: true})
		h.requireOK(failed)
		got = append(got, page...)
		if len(page) < pageSize {
			break
		}
		start = page[pageSize-1].k // a reverse scan excludes its start
	}
	slices.Reverse(got)
	h.requirePairs(all, got)
}

// TestRequestsReadNoMoreThanNeeded stores 200 pairs and counts the storage calls made by requests
// that touch only a few of them.
func TestRequestsReadNoMoreThanNeeded(t *testing.T) {
	h := newHarness(t, cheap)
	var all []pair
	for i := range 200 {
		all = append(all, pair{fmt.Sprintf("%03d", i), "v"})
	}
	h.batchPut(all...)

	// within checks a call count since the last reset; most is the highest count allowed.
	within := func(what string, most int, count func(counts) int) {
		t.Helper()
		if c, _ := h.store.counted(); count(c) > most {
			h.fail(fmt.Sprintf("at most %d %s", most, what), fmt.Sprint(count(c)))
		}
	}
	moves := func(c counts) int { return c.moves }
	gets := func(c counts) int { return c.gets }
	reads := func(c counts) int { return c.gets + c.moves }
	for _, s := range []query{
		{limit: 3},
		{start: "100", limit: 3},
		{limit: 3, reverse: true},
		{start: "100", limit: 3, reverse: true},
		{start: "010", end: "012", limit: 100},
		{start: "012", end: "010", limit: 100, reverse: true},
		{limit: 0},
	} {
		h.store.reset()
		_, failed := h.scan(s)
		h.requireOK(failed)
		n := int(s.limit)
		if s.limit == 100 { // the range has only two pairs
			n = 2
		}
		within("iterator moves: one per pair, and one to find the end", n+1, moves)
		within("calls to Get: the iterator has the values", 0, gets)
		within("snapshots", 1, func(c counts) int { return c.snapshots })
	}

	h.store.reset()
	h.requireValue("", "007", "v")
	within("reads for one key", 2, reads)

	h.store.reset()
	_, failed := h.batchGet("", "000", "050", "100", "150")
	h.requireOK(failed)
	within("reads for four keys far apart", 8, reads)

	h.store.reset()
	h.put("new", "1")
	h.batchPut(pair{"new 1", "1"}, pair{"new 2", "2"})
	h.requireOK(h.tryBatchDelete("", "new", "new 1"))
	h.requireOK(h.tryDeleteRange("", "a", "z"))
	within("reads: a write does not read", 0, reads)
	within("batches for four writes", 4, func(c counts) int { return c.writes })
	h.requireAllClosed()
}

func TestBatchScan(t *testing.T) {
	h := newScanHarness(t)
	ranges := []*kvrpcpb.KeyRange{
		{StartKey: []byte("a"), EndKey: []byte("e")},
		{StartKey: []byte("g")},
		{StartKey: []byte("c"), EndKey: []byte("g")},
	}
	h.step(`RawBatchScan([a,e) [g,) [c,g), each_limit 2)`)
	r, err := h.kv.RawBatchScan(h.ctx(), &kvrpcpb.RawBatchScanRequest{Ranges: ranges, EachLimit: 2})
	h.requireOK(failureOf(r, err))
	h.requirePairs([]pair{pairB, pairD, pairH, pairD, pairF}, plain(r.GetKvs()))

	h.step(`RawBatchScan([a,e) [g,) [c,g), each_limit 1)`)
	r, err = h.kv.RawBatchScan(h.ctx(), &kvrpcpb.RawBatchScanRequest{Ranges: ranges, EachLimit: 1})
	h.requireOK(failureOf(r, err))
	h.requirePairs([]pair{pairB, pairH, pairD}, plain(r.GetKvs()))

	h.step(`RawBatchScan([a,e) [b,z), each_limit 2, reverse, key_only)`)
	ranges = []*kvrpcpb.KeyRange{
		{StartKey: []byte("e"), EndKey: []byte("a")},
		{StartKey: []byte("z"), EndKey: []byte("b")},
	}
	req := &kvrpcpb.RawBatchScanRequest{Ranges: ranges, EachLimit: 2, Reverse: true, KeyOnly: true}
	r, err = h.kv.RawBatchScan(h.ctx(), req)
	h.requireOK(failureOf(r, err))
	h.requirePairs([]pair{{"d", ""}, {"b", ""}, {"h", ""}, {"f", ""}}, plain(r.GetKvs()))
	h.requireAllClosed()
}
