// Reads and writes of single keys and of lists of keys.

package stage1b_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/proto/kvrpcpb"
)

func TestPutGetDelete(t *testing.T) {
	h := newHarness(t, roundTrip)
	h.put("a", "1")
	h.requireValue("", "a", "1")
	h.put("b", "2")
	h.put("a", "one")
	h.requireValue("", "a", "one")
	h.requireValue("", "b", "2")
	h.del("a")
	h.requireValue("", "b", "2")
	h.rule = notEmpty
	h.requireNotFound("", "a")
	h.rule = roundTrip
	h.put("a", "again")
	h.requireValue("", "a", "again")
	h.del("never written") // no error
	h.put("bytes \x00\xff!", "value \x00\xff")
	h.requireValue("", "bytes \x00\xff!", "value \x00\xff")
	h.requireAllClosed()
}

// Each kind of read must return a key whose value is empty and omit a missing key.
func TestMissingKeyIsNotAnEmptyValue(t *testing.T) {
	h := newHarness(t, notEmpty)
	h.requireNotFound("", "a")
	h.put("a", "")
	h.requireValue("", "a", "")
	h.put("a", "x")
	h.put("a", "")
	h.requireValue("", "a", "")
	h.requireNotFound("", "aa")
	h.requireNotFound("lock", "a")
	got, failed := h.batchGet("", "missing", "a", "also missing")
	h.requireOK(failed)
	h.requirePairs([]pair{{"a", ""}}, got)
	h.rule = exactScan
	h.requireScan(query{limit: 10}, pair{"a", ""})
	h.rule = notEmpty
	h.requireOK(h.tryBatchPut("", pair{"b", ""}, pair{"c", "3"}))
	h.requireValue("", "b", "")
	h.del("a")
	h.requireNotFound("", "a")
	got, failed = h.batchGet("", "a", "b", "c")
	h.requireOK(failed)
	h.requirePairs([]pair{{"b", ""}, {"c", "3"}}, got)
	h.rule = exactScan
	h.requireScan(query{limit: 10}, pair{"b", ""}, pair{"c", "3"})
	h.requireScan(query{limit: 10, reverse: true}, pair{"c", "3"}, pair{"b", ""})
}

// TestColumnFamilies writes the key "k" to all three column families. Each kind of request must
// then read or modify only the column family it names.
func TestColumnFamilies(t *testing.T) {
	h := newHarness(t, roundTrip)
	for _, cf := range []string{"", "lock", "write"} {
		h.requireOK(h.tryPut(cf, "k", "in "+cf))
	}
	h.requireValue("default", "k", "in ") // the empty name means "default"
	h.requireValue("", "k", "in ")
	h.requireValue("lock", "k", "in lock")
	h.requireValue("write", "k", "in write")
	h.requireOK(h.tryBatchPut("lock", pair{"l", "1"}, pair{"m", "2"}))
	got, failed := h.batchGet("lock", "k", "l", "m")
	h.requireOK(failed)
	h.requirePairs([]pair{{"k", "in lock"}, {"l", "1"}, {"m", "2"}}, got)
	h.requireOK(h.tryBatchDelete("lock", "k", "l"))
	h.requireScan(query{cf: "lock", limit: 10}, pair{"m", "2"})
	h.requireScan(query{cf: "lock", limit: 10, reverse: true}, pair{"m", "2"})
	h.requireScan(query{cf: "default", limit: 10}, pair{"k", "in "})
	h.requireOK(h.tryDeleteRange("write", "", ""))
	h.requireScan(query{cf: "write", limit: 10})
	h.requireValue("", "k", "in ")
	h.requireValue("lock", "m", "2")

	h.step(`RawDelete(lock, "m")`)
	r, err := h.kv.RawDelete(h.ctx(), &kvrpcpb.RawDeleteRequest{Cf: "lock", Key: []byte("m")})
	h.requireOK(failureOf(r, err))
	h.requireNotFound("lock", "m")

	h.step(`RawCompareAndSwap(lock, "k": if missing then "swapped")`)
	casRequest := swap{key: "k", absent: true, value: "swapped", ttl: 1000}.request()
	casRequest.Cf = "lock"
	cas, err := h.kv.RawCompareAndSwap(h.ctx(), casRequest)
	h.requireOK(failureOf(cas, err))
	if !cas.GetSucceed() {
		h.fail("succeed true: the key is missing from lock", "succeed false")
	}
	h.requireValue("lock", "k", "swapped")
	h.requireValue("", "k", "in ")
	for cf, wantTTL := range explain.InOrder(map[string]bool{"lock": true, "default": false}) {
		h.step(`RawGetKeyTTL(%s, "k")`, cf)
		r, err := h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Cf: cf, Key: []byte("k")})
		h.requireOK(failureOf(r, err))
		hasTTL := r.GetTtl() > 0
		if r.GetNotFound() || hasTTL != wantTTL {
			h.fail(fmt.Sprintf("found, with a time to live: %v", wantTTL), fmt.Sprint(r))
		}
	}

	h.step("RawBatchScan(lock, everything)")
	everything := []*kvrpcpb.KeyRange{{}}
	rs, err := h.kv.RawBatchScan(h.ctx(), &kvrpcpb.RawBatchScanRequest{Cf: "lock", Ranges: everything, EachLimit: 9})
	h.requireOK(failureOf(rs, err))
	h.requirePairs([]pair{{"k", "swapped"}}, plain(rs.GetKvs()))
}

func TestBatchGetKeepsRequestOrder(t *testing.T) {
	h := newHarness(t, explain.NoRule)
	h.batchPut(pair{"a", "1"}, pair{"b", "2"}, pair{"c", "3"}, pair{"d", "4"})
	h.store.reset()
	for _, c := range []struct {
		keys []string
		want []pair
	}{
		{[]string{"a", "b"}, []pair{{"a", "1"}, {"b", "2"}}},
		{[]string{"d", "a", "c"}, []pair{{"d", "4"}, {"a", "1"}, {"c", "3"}}}, // in request order
		{[]string{"x", "b", "y", "z", "c"}, []pair{{"b", "2"}, {"c", "3"}}},   // only existing keys
		// A repeated key is returned each time.
		{[]string{"b", "b", "x", "b"}, []pair{{"b", "2"}, {"b", "2"}, {"b", "2"}}},
		{[]string{"x"}, nil},
		{nil, nil},
	} {
		got, failed := h.batchGet("", c.keys...)
		h.requireOK(failed)
		h.requirePairs(c.want, got)
	}
	h.requireAllClosed()
}

// TestRequestReadsOneSnapshot changes all keys while a request is running. At any moment, all keys
// hold the same number, so a result with two different numbers must come from two snapshots.
func TestRequestReadsOneSnapshot(t *testing.T) {
	for _, hook := range []string{"snapshot", "read"} {
		h := newHarness(t, oneSnapshot)
		// While the request is running, another client writes a new number to all keys, either
		// before each snapshot or before each read. Because bump runs inside the service, it must
		// neither call the service nor stop the test, so the values are encoded in advance.
		var values [][]byte
		for number := range 50 {
			values = append(values, h.encoded(fmt.Sprint(number)))
		}
		keys := []string{"a", "b", "c", "d", "e", "f"}
		bumps := 0
		bump := func(int) {
			bumps++
			var b engine.Batch
			for _, k := range keys {
				b.Put(engine.Raw, []byte(k), values[bumps%len(values)])
			}
			_ = h.store.e.Write(&b, engine.Buffered) // fails only after the test has closed the engine
		}
		bump(0)
		if hook == "snapshot" {
			h.store.onSnap = bump
		} else {
			h.store.onRead = bump
		}
		// check verifies that a result has n pairs, all with the same number.
		check := func(n int, got []pair, failed failure) {
			t.Helper()
			h.requireOK(failed)
			if len(got) != n {
				h.rule = explain.NoRule
				h.fail(fmt.Sprint(n, " pairs"), list(got))
			}
			for _, p := range got {
				if p.v != got[0].v {
					h.fail("the same number in all "+fmt.Sprint(n)+" keys: each batch sets all of them to one number",
						list(got),
						"during the request, another client wrote a new number to all keys before each "+hook)
				}
			}
		}
		got, failed := h.batchGet("", keys...)
		check(len(keys), got, failed)
		got, failed = h.scan(query{limit: 10})
		check(len(keys), got, failed)
		got, failed = h.scan(query{limit: 4, reverse: true})
		check(4, got, failed)
		h.store.onSnap, h.store.onRead = nil, nil
		h.requireAllClosed()
	}
}

// encoded returns the stored form of a value. It has the service write the value to a column family
// that the test doesn't read, then fetches the bytes from the storage.
func (h *harness) encoded(value string) []byte {
	r, err := h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Cf: "write", Key: []byte("probe"), Value: []byte(value)})
	if failed := failureOf(r, err); failed.any() {
		h.t.Fatalf("RawPut: %v", failed)
	}
	return []byte(h.stored(engine.RawWrite)["probe"])
}

// The test storage's iterators overwrite their key and value on every move, so a service that
// doesn't copy these bytes returns wrong pairs.
func TestResultsAreCopies(t *testing.T) {
	h := newHarness(t, copies)
	want := []pair{{"a", "first"}, {"b", "2"}, {"c", "the third"}, {"dd", ""}, {"e", "5th"}}
	h.batchPut(want...)
	h.requireScan(query{limit: 10}, want...)
	back := []pair{want[4], want[3], want[2], want[1], want[0]}
	h.requireScan(query{limit: 10, reverse: true}, back...)
	for i := range want {
		want[i].v = ""
	}
	h.requireScan(query{limit: 10, keyOnly: true}, want...)
	got, failed := h.batchGet("", "e", "a")
	h.requireOK(failed)
	h.requirePairs([]pair{{"e", "5th"}, {"a", "first"}}, got)
}
