// Time to live, and checksums. Some tests call the functions of kv/raw directly, with the time as a
// parameter.

package stage1b_test

import (
	"fmt"
	"hash/crc64"
	"testing"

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

func TestExpiredPairsAreNotFound(t *testing.T) {
	h := newHarness(t, expires)
	const now = 1_000_000
	write := func(b *engine.Batch, err error) {
		t.Helper()
		if err != nil {
			h.fail("a batch", err.Error())
		}
		if err := h.store.e.Write(b, engine.Synced); err != nil {
			t.Fatal(err)
		}
	}
	pairs := []raw.Pair{{Key: []byte("a"), Value: []byte("10s")}, {Key: []byte("b"), Value: []byte("stays")},
		{Key: []byte("c"), Value: []byte("20s")}, {Key: []byte("d"), Value: nil}}
	h.step(`raw.BatchPut(a b c d, ttls 10 0 20 20) at second 0`)
	write(raw.BatchPut(engine.Default, pairs, []uint64{10, raw.NoTTL, 20, 20}, now))
	h.step(`raw.BatchPut(e f, ttls 5) at second 0: one time to live for all pairs`)
	write(raw.BatchPut(engine.Default, []raw.Pair{{Key: []byte("e")}, {Key: []byte("f")}}, []uint64{5}, now))
	h.step(`raw.Put(g, ttl 3), then raw.Put(g, no ttl) at second 0`)
	write(raw.Put(engine.Default, []byte("g"), []byte("x"), 3, now))
	write(raw.Put(engine.Default, []byte("g"), []byte("y"), raw.NoTTL, now))

	for _, c := range []struct {
		second uint64
		live   string
	}{
		{0, "abcdefg"}, {4, "abcdefg"}, {5, "abcdg"}, {9, "abcdg"}, {10, "bcdg"}, {19, "bcdg"}, {20, "bg"},
		{1 << 40, "bg"},
	} {
		h.withSnapshot(func(snap engine.Snapshot) {
			when := fmt.Sprintf("at second %d", c.second)
			var keys [][]byte
			for _, k := range "abcdefg" {
				keys = append(keys, []byte(string(k)))
			}
			live := ""
			for _, k := range keys {
				if _, found, err := raw.Get(snap, engine.Default, k, now+c.second); err != nil {
					h.fail("no error", err.Error())
				} else if found {
					live += string(k)
				}
			}
			check := func(what, live string) {
				h.t.Helper()
				if live != c.live {
					h.step("%s %s", what, when)
					h.fail("the keys "+c.live, "the keys "+live)
				}
			}
			check("raw.Get of each key", live)
			found, err := raw.BatchGet(snap, engine.Default, keys, now+c.second)
			check("raw.BatchGet", names(h, found, err))
			up, err := raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: 100}, now+c.second)
			check("raw.Scan", names(h, up, err))
			down, err := raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: 100, Reverse: true}, now+c.second)
			check("raw.Scan in reverse (its result in ascending order)", reversed(names(h, down, err)))
			// Expired pairs don't count toward the limit.
			some, err := raw.Scan(snap, engine.Default, raw.ScanOptions{Limit: 2}, now+c.second)
			if got := names(h, some, err); got != c.live[:2] {
				h.step("raw.Scan with limit 2 %s", when)
				h.fail("the keys "+c.live[:2], "the keys "+got)
			}
			sum, err := raw.ChecksumOf(snap, engine.Default, []region.Range{{}}, now+c.second)
			if err != nil || sum.Pairs != uint64(len(c.live)) {
				h.step("raw.ChecksumOf %s", when)
				h.fail(fmt.Sprintf("%d pairs", len(c.live)), fmt.Sprintf("%d pairs, error %v", sum.Pairs, err))
			}
		})
	}

	ttl := func(key string, second uint64, want uint64, exists bool) {
		t.Helper()
		h.withSnapshot(func(snap engine.Snapshot) {
			got, found, err := raw.TTL(snap, engine.Default, []byte(key), now+second)
			if err != nil || found != exists || got != want {
				h.step("raw.TTL(%s) at second %d", key, second)
				h.fail(fmt.Sprintf("%d seconds, found %v", want, exists),
					fmt.Sprintf("%d seconds, found %v, error %v", got,
						found, err))
			}
		})
	}
	ttl("a", 0, 10, true)
	ttl("a", 9, 1, true)
	ttl("a", 10, 0, false)
	ttl("b", 99, raw.NoTTL, true)
	ttl("nope", 0, 0, false)

	// Compare-and-swap treats an expired pair as missing.
	h.withSnapshot(func(snap engine.Snapshot) {
		for _, c := range []struct {
			swap    raw.Swap
			second  uint64
			succeed bool
		}{
			{raw.Swap{Key: []byte("a"), Expected: []byte("10s")}, 9, true},
			{raw.Swap{Key: []byte("a"), Expected: []byte("10s")}, 10, false},
			{raw.Swap{Key: []byte("a"), ExpectAbsent: true}, 9, false},
			{raw.Swap{Key: []byte("a"), ExpectAbsent: true}, 10, true},
			// An expired pair with an empty value is missing, too.
			{raw.Swap{Key: []byte("d"), Expected: nil}, 20, false},
		} {
			r, b, err := raw.CompareAndSwap(snap, engine.Default, c.swap, now+c.second)
			if err != nil || r.Succeed != c.succeed || (b != nil) != c.succeed {
				h.step("raw.CompareAndSwap(%s, expect absent %v) at second %d",
					c.swap.Key, c.swap.ExpectAbsent, c.second)
				h.fail(fmt.Sprintf("succeed %v", c.succeed), fmt.Sprintf("succeed %v, a batch %v, error %v", r.Succeed,
					b != nil, err))
			}
			if gone := c.second >= 10; r.Existed == gone {
				h.fail(fmt.Sprintf("existed %v", !gone), fmt.Sprintf("existed %v", r.Existed))
			}
		}
	})
}

// names returns the keys of pairs, joined.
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

func TestTTL(t *testing.T) {
	h := newHarness(t, expires)
	h.step(`RawPut("k", "v", ttl 1000)`)
	r, err := h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("k"), Value: []byte("v"), Ttl: 1000})
	h.requireOK(failureOf(r, err))
	h.requireValue("", "k", "v")
	h.step(`RawBatchPut("l" "m", ttls 2000 0)`)
	rb, err := h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Ttls: []uint64{2000, 0}, Pairs: []*kvrpcpb.KvPair{
		{Key: []byte("l"), Value: []byte("v")}, {Key: []byte("m"), Value: []byte("v")}}})
	h.requireOK(failureOf(rb, err))
	h.step(`RawBatchPut("n" "o", ttl 500)`)
	rb, err = h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Ttl: 500, Pairs: []*kvrpcpb.KvPair{
		{Key: []byte("n"), Value: []byte("v")}, {Key: []byte("o"), Value: []byte("v")}}})
	h.requireOK(failureOf(rb, err))
	s, failed := h.swap(swap{key: "p", absent: true, value: "v", ttl: 700})
	h.requireOK(failed)
	if !s.GetSucceed() {
		h.fail("succeed true", "succeed false")
	}
	for key, most := range map[string]uint64{"k": 1000, "l": 2000, "m": 0, "n": 500, "o": 500, "p": 700} {
		h.step("RawGetKeyTTL(%q)", key)
		r, err := h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte(key)})
		h.requireOK(failureOf(r, err))
		if r.GetNotFound() || r.GetTtl() > most || r.GetTtl()+60 < most {
			h.fail(fmt.Sprintf("%d seconds, or a few fewer", most), fmt.Sprintf("%d seconds, not_found %v", r.GetTtl(),
				r.GetNotFound()))
		}
	}
	h.step(`RawGetKeyTTL("missing")`)
	rt, err := h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte("missing")})
	h.requireOK(failureOf(rt, err))
	if !rt.GetNotFound() {
		h.fail("not_found true", "not_found false")
	}
	k := pair{"k", "v"}
	l := pair{"l", "v"}
	m := pair{"m", "v"}
	n := pair{"n", "v"}
	o := pair{"o", "v"}
	p := pair{"p", "v"}
	h.requireScan(query{limit: 10}, k, l, m, n, o, p)
	h.step("set the store's clock 600 seconds ahead")
	h.clockOffset.Store(600)
	h.requireScan(query{limit: 10}, k, l, m, p)
	h.requireScan(query{limit: 2, reverse: true}, p, m)
	h.requireNotFound("", "n")
	h.step("set the store's clock 600 more seconds ahead")
	h.clockOffset.Store(1200)
	h.requireScan(query{limit: 10}, l, m)
	h.requireNotFound("", "k")
	got, failed := h.batchGet("", "k", "l", "m", "n", "p")
	h.requireOK(failed)
	h.requirePairs([]pair{l, m}, got)
	s, failed = h.swap(swap{key: "l", previous: "v", value: "v", ttl: 9000})
	h.requireOK(failed)
	h.step(`RawGetKeyTTL("l")`)
	rt, err = h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte("l")})
	h.requireOK(failureOf(rt, err))
	if !s.GetSucceed() || rt.GetTtl() > 9000 || rt.GetTtl() < 8000 {
		h.fail("succeed true, then 9000 seconds, or a few fewer: a swap to the same value renews its time to live",
			fmt.Sprintf("succeed %v, %d seconds", s.GetSucceed(), rt.GetTtl()))
	}
	s, failed = h.swap(swap{key: "k", previous: "v", value: "w"})
	if failed.any() || s.GetSucceed() || !s.GetPreviousNotExist() {
		h.fail("succeed false, previous_not_exist true: the pair has expired", fmt.Sprint(s))
	}
	h.requireAllClosed()
}

func TestChecksum(t *testing.T) {
	h := newHarness(t, roundTrip)
	all := []pair{{"a", "1"}, {"b", ""}, {"c", "three"}, {"d", "4"}}
	h.batchPut(all...)
	table := crc64.MakeTable(crc64.ECMA)
	for _, c := range []struct {
		ranges []*kvrpcpb.KeyRange
		keys   string
	}{
		{[]*kvrpcpb.KeyRange{{}}, "abcd"},
		{[]*kvrpcpb.KeyRange{{StartKey: []byte("b"), EndKey: []byte("d")}}, "bc"},
		{[]*kvrpcpb.KeyRange{{StartKey: []byte("d")}, {StartKey: []byte("a"), EndKey: []byte("b")}}, "ad"},
		{nil, ""},
	} {
		var xor, size uint64
		for _, p := range all {
			for _, k := range c.keys {
				if string(k) == p.k {
					xor ^= crc64.Checksum([]byte(p.k+p.v), table)
					size += uint64(len(p.k) + len(p.v))
				}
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
