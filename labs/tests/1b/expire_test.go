// Time to live and checksums. Some tests call kv/raw functions directly, passing the time as an
// argument.

package stage1b_test

import (
	"fmt"
	"hash/crc64"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// withSnapshot runs f on a snapshot of the store.
func (h *harness) withSnapshot(f func(snap engine.Snapshot)) {
	h.t.Helper()
	snap, err := h.store.Snapshot(h.t.Context(), nil)
	if err != nil {
		h.t.Fatal(err)
	}
	defer snap.Close()
	f(snap)
}

// secondZero is the time at which TestExpiredPairsAreNotFound writes its pairs.
const secondZero = 1_000_000

// TestExpiredPairsAreNotFound writes pairs that expire at seconds 5, 10 and 20. It reads them one
// second before each expiry time and again exactly at that time.
func TestExpiredPairsAreNotFound(t *testing.T) {
	h := newHarness(t, expires)
	writeExpiringPairs(h)
	for _, c := range []struct {
		second uint64
		live   string // the keys that have not expired
	}{
		{0, "abcdefg"}, {4, "abcdefg"},
		{5, "abcdg"}, {9, "abcdg"},
		{10, "bcdg"}, {19, "bcdg"},
		{20, "bg"}, {1 << 40, "bg"},
	} {
		h.withSnapshot(func(snap engine.Snapshot) { checkLiveKeys(h, snap, c.second, c.live) })
	}
	h.withSnapshot(func(snap engine.Snapshot) { checkRemainingTimes(h, snap) })
	h.rule = explain.NoRule
	h.withSnapshot(func(snap engine.Snapshot) { checkSwapsOfExpiredPairs(h, snap) })
}

// writeExpiringPairs writes keys a to g. Keys e and f expire at second 5, a at second 10, and c and
// d at second 20. Keys b and g never expire.
func writeExpiringPairs(h *harness) {
	h.t.Helper()
	write := func(b *engine.Batch, err error) {
		h.t.Helper()
		if err != nil {
			h.fail("a batch", err.Error())
		}
		if err := h.store.e.Write(b, engine.Synced); err != nil {
			h.t.Fatal(err)
		}
	}
	pairs := []raw.Pair{
		{Key: []byte("a"), Value: []byte("10s")},
		{Key: []byte("b"), Value: []byte("stays")},
		{Key: []byte("c"), Value: []byte("20s")},
		{Key: []byte("d"), Value: nil},
	}
	h.step(`raw.BatchPut(a b c d, ttls 10 0 20 20) at second 0`)
	write(raw.BatchPut(engine.Default, pairs, []uint64{10, raw.NoTTL, 20, 20}, secondZero))
	h.step(`raw.BatchPut(e f, ttls 5) at second 0: one time to live for all pairs`)
	write(raw.BatchPut(engine.Default, []raw.Pair{{Key: []byte("e")}, {Key: []byte("f")}}, []uint64{5}, secondZero))
	h.step(`raw.Put(g, ttl 3), then raw.Put(g, no ttl) at second 0`)
	write(raw.Put(engine.Default, []byte("g"), []byte("x"), 3, secondZero))
	write(raw.Put(engine.Default, []byte("g"), []byte("y"), raw.NoTTL, secondZero))
}

// checkLiveKeys checks that each kind of read finds exactly the live keys. Each letter in live is
// one key.
func checkLiveKeys(h *harness, snap engine.Snapshot, second uint64, live string) {
	h.t.Helper()
	now := secondZero + second
	check := func(read, want, got string) {
		h.t.Helper()
		if got != want {
			h.step("%s at second %d", read, second)
			h.fail("the keys "+want, "the keys "+got)
		}
	}

	keys := bytesOf([]string{"a", "b", "c", "d", "e", "f", "g"})
	foundKeys := ""
	for _, key := range keys {
		_, found, err := raw.Get(snap, engine.Default, key, now)
		if err != nil {
			h.fail("no error", err.Error())
		}
		if found {
			foundKeys += string(key)
		}
	}
	check("raw.Get for each key", live, foundKeys)

	pairs, err := raw.BatchGet(snap, engine.Default, keys, now)
	check("raw.BatchGet", live, names(h, pairs, err))
	pairs, err = raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: 100}, now)
	check("raw.Scan", live, names(h, pairs, err))
	pairs, err = raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: 100, Reverse: true}, now)
	check("raw.Scan in reverse (result shown in ascending order)", live, reversed(names(h, pairs, err)))

	// Expired pairs don't count toward the limit.
	pairs, err = raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: 2}, now)
	check("raw.Scan with limit 2", live[:2], names(h, pairs, err))

	sum, err := raw.ChecksumOf(snap, engine.Default, []region.Range{{}}, now)
	if err != nil || sum.Pairs != uint64(len(live)) {
		h.step("raw.ChecksumOf at second %d", second)
		h.fail(fmt.Sprintf("%d pairs", len(live)), fmt.Sprintf("%d pairs, error %v", sum.Pairs, err))
	}
}

// checkRemainingTimes checks the results of raw.TTL.
func checkRemainingTimes(h *harness, snap engine.Snapshot) {
	h.t.Helper()
	for _, c := range []struct {
		key          string
		second, want uint64
		exists       bool
	}{
		{key: "a", second: 0, want: 10, exists: true},
		{key: "a", second: 9, want: 1, exists: true},
		{key: "a", second: 10},
		{key: "b", second: 99, want: raw.NoTTL, exists: true},
		{key: "nope", second: 0},
	} {
		got, found, err := raw.TTL(snap, engine.Default, []byte(c.key), secondZero+c.second)
		if err != nil || found != c.exists || got != c.want {
			h.step("raw.TTL(%s) at second %d", c.key, c.second)
			h.fail(fmt.Sprintf("%d seconds, found %v", c.want, c.exists),
				fmt.Sprintf("%d seconds, found %v, error %v", got, found, err))
		}
	}
}

// checkSwapsOfExpiredPairs checks that compare-and-swap treats an expired pair as missing.
func checkSwapsOfExpiredPairs(h *harness, snap engine.Snapshot) {
	h.t.Helper()
	for _, c := range []struct {
		swap    raw.Swap
		second  uint64
		succeed bool
	}{
		{raw.Swap{Key: []byte("a"), Expected: []byte("10s")}, 9, true},
		{raw.Swap{Key: []byte("a"), Expected: []byte("10s")}, 10, false},
		{raw.Swap{Key: []byte("a"), ExpectAbsent: true}, 9, false},
		{raw.Swap{Key: []byte("a"), ExpectAbsent: true}, 10, true},
		// An expired pair with an empty value also counts as missing.
		{raw.Swap{Key: []byte("d"), Expected: nil}, 20, false},
	} {
		r, batch, err := raw.CompareAndSwap(snap, engine.Default, c.swap, secondZero+c.second)
		hasBatch := batch != nil
		if err != nil || r.Succeeded != c.succeed || hasBatch != c.succeed {
			h.step("raw.CompareAndSwap(%s, expect absent %v) at second %d", c.swap.Key, c.swap.ExpectAbsent, c.second)
			h.fail(fmt.Sprintf("succeed %v, has batch %[1]v, no error", c.succeed),
				fmt.Sprintf("succeed %v, has batch %v, error %v", r.Succeeded, hasBatch, err))
		}
		existed := c.second < 10 // a expires at second 10, and d is only tried after it has expired
		if r.Existed != existed {
			h.fail(fmt.Sprintf("existed %v", existed), fmt.Sprintf("existed %v", r.Existed))
		}
	}
}

// names returns the keys of pairs, concatenated. It fails the test if err is not nil.
func names(h *harness, pairs []raw.Pair, err error) string {
	h.t.Helper()
	if err != nil {
		h.fail("no error", err.Error())
	}
	out := ""
	for _, p := range pairs {
		out += string(p.Key)
	}
	return out
}

func reversed(s string) string {
	out := ""
	for _, c := range s {
		out = string(c) + out
	}
	return out
}

// TestTTL sets TTLs through the service, using each kind of request that takes one. It then
// advances the service's clock and checks which pairs remain.
func TestTTL(t *testing.T) {
	h := newHarness(t, expires)
	h.step(`RawPut("k", "v", ttl 1000)`)
	r, err := h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("v"), Ttl: 1000})
	h.requireOK(failureOf(r, err))
	h.requireValue("", "k", "v")
	h.step(`RawBatchPut("l" "m", ttls 2000 0)`)
	lAndM := kvPairs(pair{"l", "v"}, pair{"m", "v"})
	rb, err := h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Pairs: lAndM, Ttls: []uint64{2000, 0}})
	h.requireOK(failureOf(rb, err))
	h.step(`RawBatchPut("n" "o", ttl 500)`)
	nAndO := kvPairs(pair{"n", "v"}, pair{"o", "v"})
	rb, err = h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Pairs: nAndO, Ttl: 500})
	h.requireOK(failureOf(rb, err))
	s, failed := h.swap(swap{key: "p", absent: true, value: "v", ttl: 700})
	h.requireOK(failed)
	if !s.GetSucceed() {
		h.fail("succeed true", "succeed false")
	}

	// RawGetKeyTTL returns the remaining time, or 0 for a pair that never expires.
	secondsLeft := map[string]uint64{"k": 1000, "l": 2000, "m": 0, "n": 500, "o": 500, "p": 700}
	for key, most := range explain.InOrder(secondsLeft) {
		h.step("RawGetKeyTTL(%q)", key)
		r, err := h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte(key)})
		h.requireOK(failureOf(r, err))
		nearlyAllLeft := r.GetTtl() <= most && r.GetTtl()+60 >= most
		if r.GetNotFound() || !nearlyAllLeft {
			h.fail(fmt.Sprintf("%d seconds or slightly less", most),
				fmt.Sprintf("%d seconds, not_found %v", r.GetTtl(), r.GetNotFound()))
		}
	}
	h.step(`RawGetKeyTTL("missing")`)
	rt, err := h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte("missing")})
	h.requireOK(failureOf(rt, err))
	if !rt.GetNotFound() {
		h.fail("not_found true", "not_found false")
	}

	// After 600 seconds, n and o have expired. After 1200 seconds, so have k and p.
	k := pair{"k", "v"}
	l := pair{"l", "v"}
	m := pair{"m", "v"}
	n := pair{"n", "v"}
	o := pair{"o", "v"}
	p := pair{"p", "v"}
	h.requireScan(query{limit: 10}, k, l, m, n, o, p)
	h.step("advance the store's clock by 600 seconds")
	h.clockOffset.Store(600)
	h.requireScan(query{limit: 10}, k, l, m, p)
	h.requireScan(query{limit: 2, reverse: true}, p, m)
	h.requireNotFound("", "n")
	h.step("advance the store's clock by another 600 seconds")
	h.clockOffset.Store(1200)
	h.requireScan(query{limit: 10}, l, m)
	h.requireNotFound("", "k")
	got, failed := h.batchGet("", "k", "l", "m", "n", "p")
	h.requireOK(failed)
	h.requirePairs([]pair{l, m}, got)

	h.rule = explain.NoRule
	checkSwapsWithTTL(h)
	h.requireAllClosed()
}

// checkSwapsWithTTL checks that a successful swap sets a new TTL and that a swap fails if it
// expects the value of an expired pair. It assumes that l is live and k has expired.
func checkSwapsWithTTL(h *harness) {
	renewed, failed := h.swap(swap{key: "l", previous: "v", value: "v", ttl: 9000})
	h.requireOK(failed)
	h.step(`RawGetKeyTTL("l")`)
	rt, err := h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte("l")})
	h.requireOK(failureOf(rt, err))
	if !renewed.GetSucceed() || rt.GetTtl() > 9000 || rt.GetTtl() < 8000 {
		h.fail("succeed true, then 9000 seconds or slightly less: swapping in the same value renews its time to live",
			fmt.Sprintf("succeed %v, %d seconds", renewed.GetSucceed(), rt.GetTtl()))
	}

	refused, failed := h.swap(swap{key: "k", previous: "v", value: "w"})
	if failed.any() || refused.GetSucceed() || !refused.GetPreviousNotExist() {
		h.fail("succeed false, previous_not_exist true: the pair has expired", fmt.Sprint(refused))
	}
}

// TestChecksum checks RawChecksum on several lists of ranges. The checksum is the XOR of one CRC-64
// per pair, computed over its key and value.
func TestChecksum(t *testing.T) {
	h := newHarness(t, roundTrip)
	all := []pair{{"a", "1"}, {"b", ""}, {"c", "three"}, {"d", "4"}}
	h.batchPut(all...)
	table := crc64.MakeTable(crc64.ECMA)
	for _, c := range []struct {
		ranges []*kvrpcpb.KeyRange
		keys   string // the keys in these ranges
	}{
		{[]*kvrpcpb.KeyRange{{}}, "abcd"}, // one unbounded range
		{[]*kvrpcpb.KeyRange{{StartKey: []byte("b"), EndKey: []byte("d")}}, "bc"},
		{[]*kvrpcpb.KeyRange{{StartKey: []byte("d")}, {StartKey: []byte("a"), EndKey: []byte("b")}}, "ad"},
		{nil, ""},
	} {
		var xor, size uint64
		for _, p := range all {
			if slices.Contains([]byte(c.keys), p.k[0]) { // each key is one letter
				xor ^= crc64.Checksum([]byte(p.k+p.v), table)
				size += uint64(len(p.k) + len(p.v))
			}
		}
		h.step("RawChecksum over the keys %q", c.keys)
		r, err := h.kv.RawChecksum(h.ctx(), &kvrpcpb.RawChecksumRequest{Ranges: c.ranges})
		h.requireOK(failureOf(r, err))
		if r.GetChecksum() != xor || r.GetTotalKvs() != uint64(len(c.keys)) || r.GetTotalBytes() != size {
			h.fail(fmt.Sprintf("checksum %x, %d pairs, %d bytes", xor, len(c.keys), size),
				fmt.Sprintf("checksum %x, %d pairs, %d bytes", r.GetChecksum(), r.GetTotalKvs(), r.GetTotalBytes()))
		}
		h.requireAllClosed()
	}
}
