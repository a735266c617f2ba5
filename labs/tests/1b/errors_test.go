// Errors: invalid requests and storage failures.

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

// invalidRequests returns requests that the service must reject. It assumes that the key "a"
// exists.
func invalidRequests() []call {
	const minusOne = 1<<64 - 1 // as a uint64
	longKey := strings.Repeat("k", raw.MaxKeySize+1)
	longValue := strings.Repeat("v", raw.MaxValueSize+1)
	longBound := strings.Repeat("k", raw.MaxBoundSize+1)
	get := func(cf, key string) sender {
		return rawGet(&kvrpcpb.RawGetRequest{Cf: cf, Key: []byte(key)})
	}
	put := func(cf, key, value string) sender {
		return rawPut(&kvrpcpb.RawPutRequest{Cf: cf, Key: []byte(key), Value: []byte(value)})
	}
	putIfMissing := func(key, value string) sender {
		return rawSwap(swap{key: key, absent: true, value: value}.request())
	}
	return []call{
		{"RawGet with an empty key", get("", "")},
		{"RawGet with a key that is too long", get("", longKey)},
		{`RawGet in the column family "nosuch"`, get("nosuch", "a")},

		{"RawPut with an empty key", put("", "", "x")},
		{"RawPut with a key that is too long", put("", longKey, "x")},
		{"RawPut with a value that is too long", put("", "b", longValue)},
		{`RawPut in the column family "nosuch"`, put("nosuch", "b", "x")},

		{"RawDelete with an empty key", rawDelete("", "")},
		{`RawDelete in the column family "Default"`, rawDelete("Default", "a")},

		{"RawBatchGet with an empty key among others", rawBatchGet("a", "")},
		{"RawBatchPut with an empty key at the end", rawBatchPut(pair{"b", "2"}, pair{"c", "3"}, pair{"", "4"})},
		{"RawBatchPut with a long key at the end", rawBatchPut(pair{"b", "2"}, pair{longKey, "4"})},
		{"RawBatchPut with a long value at the end", rawBatchPut(pair{"b", "2"}, pair{"c", longValue})},
		{"RawBatchPut with 3 pairs and 2 ttls",
			rawBatchPutWithTTLs([]uint64{1, 2}, pair{"x", ""}, pair{"y", ""}, pair{"z", ""})},
		{"RawPut with a ttl of -1", rawPut(&kvrpcpb.RawPutRequest{Key: []byte("b"), Ttl: minusOne})},
		{"RawBatchDelete with an empty key at the end", rawBatchDelete("a", "")},
		{"RawDeleteRange from z to a", rawDeleteRange("z", "a")},

		{"RawScan from z up to a", rawScan(query{start: "z", end: "a", limit: 5})},
		{"RawScan from a down to z", rawScan(query{start: "a", end: "z", limit: 5, reverse: true})},
		{`RawScan in the column family "nosuch"`, rawScan(query{cf: "nosuch", limit: 5})},
		{"RawScan with a bound that is too long", rawScan(query{start: longBound, limit: 5})},

		{"RawCompareAndSwap with an empty key", putIfMissing("", "x")},
		{"RawCompareAndSwap with a new value that is too long", putIfMissing("b", longValue)},
		{"RawCompareAndSwap with a new value that is too long, where the condition does not hold",
			putIfMissing("a", longValue)},
		{"RawCompareAndSwap with a negative time to live, where the condition does not hold",
			rawSwap(swap{key: "a", absent: true, value: "x", ttl: minusOne}.request())},
		{`RawCompareAndSwap in the column family "nosuch"`,
			rawSwap(&kvrpcpb.RawCASRequest{Cf: "nosuch", Key: []byte("b"), PreviousNotExist: true})},
	}
}

// TestInvalidRequestsReturnErrors checks that each invalid request writes nothing and fails with an
// error that the client doesn't retry.
func TestInvalidRequestsReturnErrors(t *testing.T) {
	h := newHarness(t, bounded)
	h.put("a", "1")
	for _, c := range invalidRequests() {
		before := h.stored(engine.Raw)
		h.store.reset()
		h.step("%s", c.name)
		failed := failureOf(c.do(h))
		if !failed.any() {
			h.fail("an error in the response", "no error")
		}
		if !failed.final() {
			h.fail("an error that makes the client give up, not a region_error, which the client would retry",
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
	h.requireValue("", "a", "1") // the service still works

	// A key of exactly the maximum size is valid, and so is a scan bound that is one byte longer.
	longest := strings.Repeat("k", raw.MaxKeySize)
	h.put(longest, "the longest key")
	h.requireValue("", longest, "the longest key")
	h.rule = exactScan
	h.requireScan(query{start: longest, end: longest + "\x00", limit: 5}, pair{longest, "the longest key"})
}

// requests returns one valid request of each kind. Compare-and-swap counts as both a read and a
// write.
func requests() (reads, writes []call) {
	getTTL := func(h *harness) (anyResponse, error) {
		return h.kv.RawGetKeyTTL(h.ctx(), &kvrpcpb.RawGetKeyTTLRequest{Key: []byte("a")})
	}
	checksum := func(h *harness) (anyResponse, error) {
		return h.kv.RawChecksum(h.ctx(), &kvrpcpb.RawChecksumRequest{Ranges: []*kvrpcpb.KeyRange{{}}})
	}
	cas := call{`RawCompareAndSwap("a": if "1" then "2")`, rawSwap(swap{key: "a", previous: "1", value: "2"}.request())}
	reads = []call{
		{`RawGet("a")`, rawGet(&kvrpcpb.RawGetRequest{Key: []byte("a")})},
		{`RawGet("missing")`, rawGet(&kvrpcpb.RawGetRequest{Key: []byte("missing")})},
		{`RawBatchGet("a" "b")`, rawBatchGet("a", "b")},
		{`RawScan(limit 10)`, rawScan(query{limit: 10})},
		{`RawScan(limit 10, reverse)`, rawScan(query{limit: 10, reverse: true})},
		{`RawGetKeyTTL("a")`, getTTL},
		{`RawChecksum(everything)`, checksum},
		cas,
	}
	writes = []call{
		{`RawPut("a", "2")`, rawPut(&kvrpcpb.RawPutRequest{Key: []byte("a"), Value: []byte("2")})},
		{`RawBatchPut("a"="2" "c"="3")`, rawBatchPut(pair{"a", "2"}, pair{"c", "3"})},
		{`RawDelete("a")`, rawDelete("", "a")},
		{`RawBatchDelete("a" "b")`, rawBatchDelete("a", "b")},
		{`RawDeleteRange(everything)`, rawDeleteRange("", "")},
		cas,
	}
	return reads, writes
}

// TestReadErrorsAreReported sends each kind of read while the storage is failing in one of three
// ways. A request that hits a fault must return an error and must not write anything.
func TestReadErrorsAreReported(t *testing.T) {
	h := newHarness(t, reported)
	reads, _ := requests()
	for _, fault := range []struct {
		name          string
		getErr, itErr error // returned by the snapshot's Get and Iterator
		breakAt       int   // the move on which an iterator fails; 0 means never
	}{
		{name: "every snapshot read fails", getErr: errDisk, itErr: errDisk},
		{
			name:    "Get finds corrupt data, and iterators fail on their second move",
			getErr:  fmt.Errorf("block 7: %w", engine.ErrCorrupt),
			breakAt: 2,
		},
		{name: "iterators fail on their first move", getErr: errDisk, breakAt: 1},
	} {
		for _, c := range reads {
			h.batchPut(pair{"a", "1"}, pair{"b", "2"})
			h.steps = nil
			h.store.reset()
			h.store.getErr = fault.getErr
			h.store.itErr = fault.itErr
			h.store.breakAt = fault.breakAt
			h.step("%s, while %s", c.name, fault.name)
			r, err := c.do(h)
			count, _ := h.store.counted()
			h.store.clearFaults()

			failed := failureOf(r, err)
			metFault := count.faults > 0
			if metFault && !failed.any() {
				h.fail("an error", "a result: "+oneLine(r))
			}
			got, isGet := r.(*kvrpcpb.RawGetResponse)
			hasAnswer := isGet && (got.GetNotFound() || got.GetValue() != nil)
			if hasAnswer && failed.any() {
				h.fail("only an error: the service does not know whether the key has a value", fmt.Sprint(got))
			}
			if metFault && count.writes > 0 {
				h.fail("nothing is written: the current value is unknown", fmt.Sprintf("%d batches", count.writes))
			}
			h.requireAllClosed()
		}
	}
	h.batchPut(pair{"a", "1"})
	h.requireValue("", "a", "1") // the service still works

	// Now the storage works, but "a" has a zero-length value. A valid stored value has at least one
	// byte, for its flags, so every request that reads "a" must fail.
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
			h.fail("an error: the stored value can't be decoded", "a result: "+oneLine(r))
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
		h.step("%s, while storage writes are failing", c.name)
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
	// A failed request leaves no latch held: the next request for the same keys succeeds.
	for _, c := range writes {
		h.batchPut(pair{"a", "1"}, pair{"b", "2"})
		h.step("%s", c.name)
		r, err := c.do(h)
		h.requireOK(failureOf(r, err))
	}
}

// TestRegionErrorsAreReported makes the storage return errors from package region. The service must
// put each one in the matching field of the response's region_error.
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
			h.fail("region_error{region_not_found{region_id 9}}: the client then looks for the region on another store",
				failed.String())
		}
		if failed.text != "" {
			h.fail("a region_error without an error: the client does not retry after an error", failed.text)
		}
		h.requireAllClosed()
	}

	// Each kind of region error has its own field, which the client uses to decide what to do.
	isBusy := func(e *errorpb.Error) bool { return e.GetServerIsBusy() != nil }
	for _, c := range []struct {
		err   error
		kind  string
		match func(e *errorpb.Error) bool
	}{
		{
			err:  &region.NotLeaderError{RegionID: 3},
			kind: "not_leader{region_id 3}, without a leader",
			match: func(e *errorpb.Error) bool {
				return e.GetNotLeader().GetRegionId() == 3 && e.GetNotLeader().GetLeader().GetId() == 0
			},
		},
		{
			err:   &region.EpochNotMatchError{Current: []region.Region{{ID: 7}, {ID: 8}}},
			kind:  "epoch_not_match with the two current regions",
			match: func(e *errorpb.Error) bool { return len(e.GetEpochNotMatch().GetCurrentRegions()) == 2 },
		},
		{
			err:  &region.KeyNotInRegionError{Key: []byte("a"), RegionID: 5},
			kind: "key_not_in_region{key a, region_id 5}",
			match: func(e *errorpb.Error) bool {
				return string(e.GetKeyNotInRegion().GetKey()) == "a" && e.GetKeyNotInRegion().GetRegionId() == 5
			},
		},
		{
			err:  &region.StoreNotMatchError{Requested: 1, Actual: 2},
			kind: "store_not_match{1, 2}",
			match: func(e *errorpb.Error) bool {
				return e.GetStoreNotMatch().GetRequestStoreId() == 1 && e.GetStoreNotMatch().GetActualStoreId() == 2
			},
		},
		{
			err:   &region.BusyError{Reason: "test"},
			kind:  "server_is_busy",
			match: isBusy,
		},
		{
			err:   fmt.Errorf("snapshot: %w", engine.ErrClosed),
			kind:  "server_is_busy: the store is stopping",
			match: isBusy,
		},
		{
			err:   &region.StaleCommandError{},
			kind:  "stale_command",
			match: func(e *errorpb.Error) bool { return e.GetStaleCommand() != nil },
		},
	} {
		h.store.snapErr = c.err
		h.step("RawGet(\"a\"), while the storage returns: %v", c.err)
		r, err := h.kv.RawGet(h.ctx(), &kvrpcpb.RawGetRequest{Key: []byte("a")})
		h.store.snapErr = nil
		failed := failureOf(r, err)
		if failed.region == nil || !c.match(failed.region) || failed.text != "" {
			h.fail("region_error: "+c.kind, failed.String())
		}
	}

	// The storage may also detect the error during a write.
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

// A failed read returns no bytes. A service that decodes the result anyway reports a corrupt value
// instead of the disk error.
func TestReadErrorIsNotReplaced(t *testing.T) {
	h := newHarness(t, reported)
	h.store.getErr, h.store.itErr = errDisk, errDisk
	h.step("every snapshot read fails")
	if _, _, failed := h.get("", "a"); !strings.Contains(failed.String(), errDisk.Error()) {
		h.fail("the snapshot's error: "+errDisk.Error(), failed.String())
	}
}
