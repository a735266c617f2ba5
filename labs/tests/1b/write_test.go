// Writes: each request is one batch, even across a crash.

package stage1b_test

import (
	"fmt"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/proto/kvrpcpb"
)

// requireOneBatch checks that the service has written exactly one batch, with the given number of
// operations, since the storage was last reset. It then resets the storage's counts.
func (h *harness) requireOneBatch(operations int) {
	h.t.Helper()
	_, batches := h.store.counted()
	if len(batches) != 1 {
		h.fail("one call to the storage's Write", fmt.Sprintf("%d calls", len(batches)))
	}
	if len(batches[0]) != operations {
		h.fail(fmt.Sprintf("a batch of %d operations", operations), fmt.Sprintf("a batch of %d", len(batches[0])))
	}
	h.store.reset()
}

func TestBatchPutIsAtomic(t *testing.T) {
	h := newHarness(t, oneBatch)
	var pairs []pair
	for i := range 40 {
		pairs = append(pairs, pair{fmt.Sprintf("k%02d", i), fmt.Sprint(i)})
	}
	h.store.reset()
	h.batchPut(pairs...)
	h.requireOneBatch(40)
	h.requireScan(query{limit: 100}, pairs...)

	h.rule = roundTrip
	h.batchPut(pair{"twice", "1"}, pair{"once", "x"}, pair{"twice", "2"})
	h.requireValue("", "twice", "2") // the later pair wins
	h.requireValue("", "once", "x")
	h.requireOK(h.tryBatchPut("")) // an empty request is valid
	h.requireAllClosed()
}

func TestBatchDeleteIsAtomic(t *testing.T) {
	h := newHarness(t, oneBatch)
	h.batchPut(pair{"a", "1"}, pair{"b", "2"}, pair{"c", "3"}, pair{"d", "4"})
	h.store.reset()
	h.requireOK(h.tryBatchDelete("", "a", "c", "missing", "d"))
	h.requireOneBatch(4)
	h.rule = roundTrip
	h.requireScan(query{limit: 10}, pair{"b", "2"})
	h.requireOK(h.tryBatchDelete("", "b", "b"))
	h.requireScan(query{limit: 10})
	h.requireOK(h.tryBatchDelete(""))
}

func TestDeleteRangeExcludesEndKey(t *testing.T) {
	h := newHarness(t, roundTrip)
	all := []pair{{"a", "1"}, {"b", "2"}, {"c", "3"}, {"d", "4"}}
	for _, c := range []struct {
		start, end string
		left       []pair // the pairs that remain
	}{
		{"b", "d", []pair{all[0], all[3]}}, // the range includes its start and excludes its end
		{"", "c", all[2:]},
		{"c", "", all[:2]},
		{"", "", nil},
		{"b", "b", all},
		{"bb", "bz", all},
	} {
		h.batchPut(all...)
		h.requireOK(h.tryBatchPut("lock", all...))
		h.store.reset()
		h.requireOK(h.tryDeleteRange("", c.start, c.end))
		if n, _ := h.store.counted(); n.writes > 1 {
			h.rule = oneBatch
			h.fail("one call to the storage's Write", fmt.Sprintf("%d calls", n.writes))
		}
		h.requireScan(query{limit: 10}, c.left...)
		h.requireScan(query{cf: "lock", limit: 10}, all...)
	}
	h.rule = bounded
	if failed := h.tryDeleteRange("", "d", "a"); !failed.any() {
		h.fail("an error: the range ends before it starts", "no error")
	}
	h.requireScan(query{cf: "lock", limit: 10}, all...)
}

// TestWritesAreAtomicAcrossACrash sends requests that each set all keys to the request's number,
// and crashes the disk during the last one. After the restart, all keys must hold the same number:
// that of either the last acknowledged request or the interrupted one.
func TestWritesAreAtomicAcrossACrash(t *testing.T) {
	for round := range 8 {
		h := newHarness(t, durable)
		const keys = 6
		numbered := func(n int) (pairs []pair) {
			for k := range keys {
				pairs = append(pairs, pair{fmt.Sprint(k), fmt.Sprint(n)})
			}
			return pairs
		}
		acked := 4 + round // the number of requests before the crash; varies by round
		for n := 1; n <= acked; n++ {
			h.batchPut(numbered(n)...)
		}

		// The last write reaches the engine, but the process crashes before the write is synced. To
		// simulate this, the hook writes the batch without a sync, and then the storage's Write
		// fails.
		h.store.writeErr = errDisk
		h.store.onWrite = func(int) {
			_, batches := h.store.counted()
			var b engine.Batch
			for _, op := range batches[len(batches)-1] {
				b.Put(op.CF, op.Key, op.Value)
			}
			h.store.e.Write(&b, engine.Buffered)
		}
		if failed := h.tryBatchPut("", numbered(acked+1)...); !failed.any() {
			h.rule = reported
			h.fail("an error: the write failed", "no error")
		}
		h.store.writeErr, h.store.onWrite = nil, nil

		h.step("crash during the last request, and restart")
		h.store.disk.Crash()
		h.store.start()
		got, failed := h.scan(query{limit: 100})
		h.requireOK(failed)
		if len(got) != keys {
			h.fail(fmt.Sprintf("%d pairs", keys), list(got))
		}
		for _, p := range got {
			if p.v != got[0].v {
				h.rule = oneBatch
				h.fail("the same number in all keys: each request sets all of them to one number", list(got))
			}
		}
		if got[0].v != fmt.Sprint(acked) && got[0].v != fmt.Sprint(acked+1) {
			h.fail(fmt.Sprintf("number %d, which was acknowledged, or %d, which was not", acked, acked+1), got[0].v)
		}
	}
}

// A request's Context identifies its region. The service must pass it to every storage call.
func TestRequestContextReachesStorage(t *testing.T) {
	h := newHarness(t, explain.NoRule)
	rc := &kvrpcpb.Context{RegionId: 7, Term: 3}
	calls := map[string]func() (anyResponse, error){
		"RawGet": func() (anyResponse, error) {
			return h.kv.RawGet(h.ctx(), &kvrpcpb.RawGetRequest{Context: rc, Key: []byte("k")})
		},
		"RawPut": func() (anyResponse, error) {
			return h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Context: rc, Key: []byte("k")})
		},
		"RawScan": func() (anyResponse, error) {
			return h.kv.RawScan(h.ctx(), &kvrpcpb.RawScanRequest{Context: rc, Limit: 1})
		},
		"RawDelete": func() (anyResponse, error) {
			return h.kv.RawDelete(h.ctx(), &kvrpcpb.RawDeleteRequest{Context: rc, Key: []byte("k")})
		},
		"RawBatchGet": func() (anyResponse, error) {
			return h.kv.RawBatchGet(h.ctx(), &kvrpcpb.RawBatchGetRequest{Context: rc, Keys: [][]byte{[]byte("k")}})
		},
		"RawBatchPut": func() (anyResponse, error) {
			return h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Context: rc,
				Pairs: []*kvrpcpb.KvPair{{Key: []byte("k")}}})
		},
		"RawCompareAndSwap": func() (anyResponse, error) {
			return h.kv.RawCompareAndSwap(h.ctx(), &kvrpcpb.RawCASRequest{Context: rc, Key: []byte("swap"),
				PreviousNotExist: true})
		},
	}
	for name, call := range explain.InOrder(calls) {
		h.store.contexts = nil
		h.step("%s with context{region_id 7}", name)
		r, err := call()
		h.requireOK(failureOf(r, err))
		if len(h.store.contexts) == 0 {
			h.fail("the service calls the storage", "no call")
		}
		for _, rc := range h.store.contexts { // compare-and-swap makes two storage calls: a snapshot and a write
			if rc.GetRegionId() != 7 {
				h.fail("the storage receives the request's context, which it uses to check the region",
					fmt.Sprintf("region_id %d", rc.GetRegionId()))
			}
		}
	}
}
