// Errors: invalid requests, and a storage that fails.

package stage1b_test

import (
	"fmt"
	"strings"
	"testing"

	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
)

// call is a request of any kind.
type call struct {
	name string
	do   func(h *harness) (anyResponse, error)
}

func TestInvalidRequestsReturnErrors(t *testing.T) {
	h := newHarness(t, bounded)
	h.put("a", "1")
	long := strings.Repeat("k", raw.MaxKeySize+1)
	huge := strings.Repeat("v", raw.MaxValueSize+1)
	get := func(cf, key string) func(*harness) (anyResponse, error) {
		return func(h *harness) (anyResponse, error) {
			return h.kv.RawGet(h.ctx(), &kvrpcpb.RawGetRequest{Cf: cf, Key: []byte(key)})
		}
	}
	put := func(cf, key, value string) func(*harness) (anyResponse, error) {
		return func(h *harness) (anyResponse, error) {
			return h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Cf: cf, Key: []byte(key), Value: []byte(value)})
		}
	}
	del := func(cf, key string) func(*harness) (anyResponse, error) {
		return func(h *harness) (anyResponse, error) {
			return h.kv.RawDelete(h.ctx(), &kvrpcpb.RawDeleteRequest{Cf: cf, Key: []byte(key)})
		}
	}
	batchPut := func(pairs ...pair) func(*harness) (anyResponse, error) {
		return func(h *harness) (anyResponse, error) {
			req := &kvrpcpb.RawBatchPutRequest{}
			for _, p := range pairs {
				req.Pairs = append(req.Pairs, &kvrpcpb.KvPair{Key: []byte(p.k), Value: []byte(p.v)})
			}
			return h.kv.RawBatchPut(h.ctx(), req)
		}
	}
	scan := func(s query) func(*harness) (anyResponse, error) {
		return func(h *harness) (anyResponse, error) { return h.kv.RawScan(h.ctx(), s.request()) }
	}
	cas := func(key, value string) func(*harness) (anyResponse, error) {
		return func(h *harness) (anyResponse, error) {
			return h.kv.RawCompareAndSwap(h.ctx(), &kvrpcpb.RawCASRequest{Key: []byte(key), Value: []byte(value),
				PreviousNotExist: true})
		}
	}
	for _, c := range []call{
		{"RawGet of the empty key", get("", "")},
		{"RawGet of a key that is too long", get("", long)},
		{"RawGet in the column family \"nosuch\"", get("nosuch", "a")},
		{"RawPut of the empty key", put("", "", "x")},
		{"RawPut of a key that is too long", put("", long, "x")},
		{"RawPut of a value that is too long", put("", "b", huge)},
		{"RawPut in the column family \"nosuch\"", put("nosuch", "b", "x")},
		{"RawDelete of the empty key", del("", "")},
		{"RawDelete in the column family \"Default\"", del("Default", "a")},
		{"RawBatchGet with the empty key among others", func(h *harness) (anyResponse, error) {
			return h.kv.RawBatchGet(h.ctx(), &kvrpcpb.RawBatchGetRequest{Keys: bytesOf([]string{"a", ""})})
		}},
		{"RawBatchPut with the empty key at the end", batchPut(pair{"b", "2"}, pair{"c", "3"}, pair{"", "4"})},
		{"RawBatchPut with a long key at the end", batchPut(pair{"b", "2"}, pair{long, "4"})},
		{"RawBatchPut with a long value at the end", batchPut(pair{"b", "2"}, pair{"c", huge})},
		{"RawBatchPut of 3 pairs with 2 ttls", func(h *harness) (anyResponse, error) {
			return h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Ttls: []uint64{1, 2}, Pairs: []*kvrpcpb.KvPair{
				{Key: []byte("x")}, {Key: []byte("y")}, {Key: []byte("z")}}})
		}},
		{"RawPut with a ttl of -1", func(h *harness) (anyResponse, error) {
			return h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("b"), Ttl: 1<<64 - 1})
		}},
		{"RawBatchDelete with the empty key at the end", func(h *harness) (anyResponse, error) {
			return h.kv.RawBatchDelete(h.ctx(), &kvrpcpb.RawBatchDeleteRequest{Keys: bytesOf([]string{"a", ""})})
		}},
		{"RawDeleteRange from z to a", func(h *harness) (anyResponse, error) {
			return h.kv.RawDeleteRange(h.ctx(),
				&kvrpcpb.RawDeleteRangeRequest{StartKey: []byte("z"), EndKey: []byte("a")})
		}},
		{"RawScan from z up to a", scan(query{start: "z", end: "a", limit: 5})},
		{"RawScan from a down to z", scan(query{start: "a", end: "z", limit: 5, reverse: true})},
		{"RawScan in the column family \"nosuch\"", scan(query{cf: "nosuch", limit: 5})},
		{"RawScan with a bound that is too long",
			scan(query{start: strings.Repeat("k", raw.MaxBoundSize+1), limit: 5})},
		{"RawCompareAndSwap of the empty key", cas("", "x")},
		{"RawCompareAndSwap to a value that is too long", cas("b", huge)},
		{"RawCompareAndSwap to a value that is too long, where the condition does not hold", cas("a", huge)},
		{"RawCompareAndSwap with a negative time to live, where the condition does not hold",
			func(h *harness) (anyResponse, error) {
				return h.kv.RawCompareAndSwap(h.ctx(),
					swap{key: "a", absent: true, value: "x", ttl: 1<<64 - 1}.request())
			}},
		{"RawCompareAndSwap in the column family \"nosuch\"", func(h *harness) (anyResponse, error) {
			return h.kv.RawCompareAndSwap(h.ctx(), &kvrpcpb.RawCASRequest{Cf: "nosuch", Key: []byte("b"),
				PreviousNotExist: true})
		}},
	} {
		before := h.stored(engine.Raw)
		h.store.reset()
		h.step("%s", c.name)
		r, err := c.do(h)
		if failed := failureOf(r, err); !failed.any() {
			h.fail("an error in the response", "no error")
		} else if !failed.final() {
			h.fail("an error at which the client gives up, and no region_error: the client retries after those",
				failed.String())
		}
		if n, _ := h.store.counted(); n.writes > 0 {
			h.fail("nothing is written", fmt.Sprintf("%d batches", n.writes))
		}
		if fmt.Sprint(before) != fmt.Sprint(h.stored(engine.Raw)) {
			h.fail("the stored pairs are unchanged", "they changed")
		}
		h.requireAllClosed()
	}
	h.requireValue("", "a", "1") // the service continues
	h.put(long[1:], "the longest key")
	h.requireValue("", long[1:], "the longest key")
	h.rule = exactScan
	h.requireScan(query{start: long[1:], end: long[1:] + "\x00", limit: 5}, pair{long[1:], "the longest key"})
}

// requests returns one valid request of each kind: those that read, and those that write.
func requests() (reads, writes []call) {
	reads = []call{
		{`RawGet("a")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawGet(h.ctx(),
				&kvrpcpb.RawGetRequest{Key: []byte("a")})
		}},
		{`RawGet("missing")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawGet(h.ctx(), &kvrpcpb.RawGetRequest{Key: []byte("missing")})
		}},
		{`RawBatchGet("a" "b")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawBatchGet(h.ctx(), &kvrpcpb.RawBatchGetRequest{Keys: bytesOf([]string{"a", "b"})})
		}},
		{`RawScan(limit 10)`, func(h *harness) (anyResponse, error) {
			return h.kv.RawScan(h.ctx(), query{limit: 10}.request())
		}},
		{`RawScan(limit 10, reverse)`, func(h *harness) (anyResponse, error) {
			return h.kv.RawScan(h.ctx(), query{limit: 10, reverse: true}.request())
		}},
		{`RawGetKeyTTL("a")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte("a")})
		}},
		{`RawChecksum(everything)`, func(h *harness) (anyResponse, error) {
			return h.kv.RawChecksum(h.ctx(), &kvrpcpb.RawChecksumRequest{Ranges: []*kvrpcpb.KeyRange{{}}})
		}},
		{`RawCompareAndSwap("a": if "1" then "2")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawCompareAndSwap(h.ctx(), swap{key: "a", previous: "1", value: "2"}.request())
		}},
	}
	writes = []call{
		{`RawPut("a", "2")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawPut(h.ctx(), &kvrpcpb.RawPutRequest{Key: []byte("a"), Value: []byte("2")})
		}},
		{`RawBatchPut("a"="2" "c"="3")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawBatchPut(h.ctx(), &kvrpcpb.RawBatchPutRequest{Pairs: []*kvrpcpb.KvPair{
				{Key: []byte("a"), Value: []byte("2")}, {Key: []byte("c"), Value: []byte("3")}}})
		}},
		{`RawDelete("a")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawDelete(h.ctx(), &kvrpcpb.RawDeleteRequest{Key: []byte("a")})
		}},
		{`RawBatchDelete("a" "b")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawBatchDelete(h.ctx(), &kvrpcpb.RawBatchDeleteRequest{Keys: bytesOf([]string{"a", "b"})})
		}},
		{`RawDeleteRange(everything)`, func(h *harness) (anyResponse, error) {
			return h.kv.RawDeleteRange(h.ctx(), &kvrpcpb.RawDeleteRangeRequest{})
		}},
		{`RawCompareAndSwap("a": if "1" then "2")`, func(h *harness) (anyResponse, error) {
			return h.kv.RawCompareAndSwap(h.ctx(), swap{key: "a", previous: "1", value: "2"}.request())
		}},
	}
	return reads, writes
}

func TestReadErrorsAreReported(t *testing.T) {
	h := newHarness(t, reported)
	reads, _ := requests()
	for _, fault := range []struct {
		name string
		set  func(s *spy, on bool)
	}{
		{"every read of a snapshot fails", func(s *spy, on bool) {
			s.getErr, s.itErr = nil, nil
			if on {
				s.getErr, s.itErr = errDisk, errDisk
			}
		}},
		{"Get finds corrupt data, and iterators fail at their second move", func(s *spy, on bool) {
			s.getErr, s.breakAt = nil, 0
			if on {
				s.getErr = fmt.Errorf("block 7: %w", engine.ErrCorrupt)
				s.breakAt = 2
			}
		}},
		{"iterators fail at their first move", func(s *spy, on bool) {
			s.getErr, s.breakAt = nil, 0
			if on {
				s.getErr, s.breakAt = errDisk, 1
			}
		}},
	} {
		for _, c := range reads {
			h.batchPut(pair{"a", "1"}, pair{"b", "2"})
			h.steps = nil
			h.store.reset()
			fault.set(h.store, true)
			h.step("%s, while %s", c.name, fault.name)
			r, err := c.do(h)
			fault.set(h.store, false)
			n, _ := h.store.counted()
			if failed := failureOf(r, err); n.faults > 0 && !failed.any() {
				h.fail("an error", fmt.Sprintf("a result: %s", strings.Join(strings.Fields(fmt.Sprint(r)), " ")))
			} else if got, ok := r.(*kvrpcpb.RawGetResponse); ok && failed.any() &&
				(got.GetNotFound() || got.GetValue() != nil) {
				h.fail("only an error: the service does not know whether the key has a value", fmt.Sprint(got))
			}
			if n.faults > 0 && n.writes > 0 {
				h.fail("nothing is written: the current value is unknown", fmt.Sprintf("%d batches", n.writes))
			}
			h.requireAllClosed()
		}
	}
	h.batchPut(pair{"a", "1"})
	h.requireValue("", "a", "1") // the service continues

	// The stored bytes are not a valid value.
	h.steps = nil
	h.step(`the storage has an invalid value under "a"`)
	var b engine.Batch
	b.Put(engine.Raw, []byte("a"), nil)
	if err := h.store.e.Write(&b, engine.Buffered); err != nil {
		t.Fatal(err)
	}
	for _, c := range reads {
		if c.name == `RawGet("missing")` {
			continue
		}
		h.step("%s", c.name)
		r, err := c.do(h)
		if failed := failureOf(r, err); !failed.any() {
			h.fail("an error: the stored value can't be decoded",
				fmt.Sprintf("a result: %s", strings.Join(strings.Fields(fmt.Sprint(r)), " ")))
		}
		h.requireAllClosed()
	}
}

func TestFailedWritesAreNotAcknowledged(t *testing.T) {
	h := newHarness(t, reported)
	_, writes := requests()
	h.batchPut(pair{"a", "1"}, pair{"b", "2"})
	for _, c := range writes {
		h.store.reset()
		h.store.writeErr = errDisk
		h.step("%s, while writes to the storage fail", c.name)
		r, err := c.do(h)
		h.store.writeErr = nil
		if failed := failureOf(r, err); !failed.any() {
			h.fail("an error: nothing was written", "no error")
		}
		if cas, ok := r.(*kvrpcpb.RawCASResponse); ok && cas.GetSucceed() {
			h.fail("succeed false: nothing was written", "succeed true")
		}
		h.requireAllClosed()
	}
	// A failed request holds no latch: the next one for the same keys succeeds.
	for _, c := range writes {
		h.batchPut(pair{"a", "1"}, pair{"b", "2"})
		h.step("%s", c.name)
		r, err := c.do(h)
		h.requireOK(failureOf(r, err))
	}
}

func TestRegionErrorsAreReported(t *testing.T) {
	h := newHarness(t, reported)
	reads, writes := requests()
	h.batchPut(pair{"a", "1"}, pair{"b", "2"})
	notFound := &region.NotFoundError{RegionID: 9}
	for _, c := range append(reads, writes...) {
		h.store.snapErr, h.store.writeErr = notFound, notFound
		h.step("%s, while the storage returns: %v", c.name, notFound)
		r, err := c.do(h)
		h.store.snapErr, h.store.writeErr = nil, nil
		failed := failureOf(r, err)
		if failed.region.GetRegionNotFound().GetRegionId() != 9 {
			h.fail("region_error{region_not_found{region_id 9}}: the client then looks for the region in another store",
				failed.String())
		}
		if failed.text != "" {
			h.fail("a region_error without an error: the client does not retry after an error", failed.text)
		}
		h.requireAllClosed()
	}
	// Each kind of region error has a field of its own, from which the client decides what to do.
	for _, c := range []struct {
		err   error
		kind  string
		match func(e *errorpb.Error) bool
	}{
		{&region.NotLeaderError{RegionID: 3}, "not_leader{region_id 3}, without a leader",
			func(e *errorpb.Error) bool {
				return e.GetNotLeader().GetRegionId() == 3 && e.GetNotLeader().GetLeader().GetId() == 0
			}},
		{&region.EpochNotMatchError{Current: []region.Region{{ID: 7}, {ID: 8}}},
			"epoch_not_match with the two current regions",
			func(e *errorpb.Error) bool { return len(e.GetEpochNotMatch().GetCurrentRegions()) == 2 }},
		{&region.KeyNotInRegionError{Key: []byte("a"), RegionID: 5}, "key_not_in_region{key a, region_id 5}",
			func(e *errorpb.Error) bool {
				return string(e.GetKeyNotInRegion().GetKey()) == "a" && e.GetKeyNotInRegion().GetRegionId() == 5
			}},
		{&region.StoreNotMatchError{Requested: 1, Actual: 2}, "store_not_match{1, 2}",
			func(e *errorpb.Error) bool {
				return e.GetStoreNotMatch().GetRequestStoreId() == 1 && e.GetStoreNotMatch().GetActualStoreId() == 2
			}},
		{&region.BusyError{Reason: "test"}, "server_is_busy",
			func(e *errorpb.Error) bool { return e.GetServerIsBusy() != nil }},
		{fmt.Errorf("snapshot: %w", engine.ErrClosed), "server_is_busy: the store is stopping",
			func(e *errorpb.Error) bool { return e.GetServerIsBusy() != nil }},
		{&region.StaleCommandError{}, "stale_command", func(e *errorpb.Error) bool {
			return e.GetStaleCommand() != nil
		}},
	} {
		h.store.snapErr = c.err
		h.step("RawGet(\"a\"), while the storage returns: %v", c.err)
		r, err := h.kv.RawGet(h.ctx(), &kvrpcpb.RawGetRequest{Key: []byte("a")})
		h.store.snapErr = nil
		if failed := failureOf(r, err); failed.region == nil || !c.match(failed.region) || failed.text != "" {
			h.fail("region_error: "+c.kind, failed.String())
		}
	}
	// The storage may also detect the error when it writes.
	for _, c := range writes {
		h.batchPut(pair{"a", "1"}, pair{"b", "2"})
		h.store.writeErr = &region.NotLeaderError{RegionID: 1, Leader: region.Peer{ID: 4, StoreID: 5}}
		h.step("%s, while the storage returns: %v", c.name, h.store.writeErr)
		r, err := c.do(h)
		h.store.writeErr = nil
		failed := failureOf(r, err)
		if got := failed.region.GetNotLeader(); got.GetRegionId() != 1 || got.GetLeader().GetStoreId() != 5 {
			h.fail("region_error{not_leader{region_id 1, leader on store 5}}", failed.String())
		}
		if cas, ok := r.(*kvrpcpb.RawCASResponse); ok && cas.GetSucceed() {
			h.fail("succeed false: nothing was written", "succeed true")
		}
		h.requireAllClosed()
	}
}

// A failed read returns no bytes. Decoding them would report a failed disk as a damaged value.
func TestReadErrorIsNotReplaced(t *testing.T) {
	h := newHarness(t, reported)
	h.store.getErr, h.store.itErr = errDisk, errDisk
	h.step("every read of a snapshot fails")
	if _, _, failed := h.get("", "a"); !strings.Contains(failed.String(), errDisk.Error()) {
		h.fail("the error of the snapshot: "+errDisk.Error(), failed.String())
	}
}
