// BatchCommands: a frame carries many requests, and each response carries the id of its request.

package stage1b_test

import (
	"fmt"
	"testing"

	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// Short names for the generated types. A type such as inRawBatchGet wraps a request for use in a
// frame.
type (
	request  = tikvpb.BatchCommandsRequest_Request
	response = tikvpb.BatchCommandsResponse_Response

	inEmpty          = tikvpb.BatchCommandsRequest_Request_Empty
	inRawBatchDelete = tikvpb.BatchCommandsRequest_Request_RawBatchDelete
	inRawBatchGet    = tikvpb.BatchCommandsRequest_Request_RawBatchGet
	inRawBatchPut    = tikvpb.BatchCommandsRequest_Request_RawBatchPut
	inRawBatchScan   = tikvpb.BatchCommandsRequest_Request_RawBatchScan
	inRawDelete      = tikvpb.BatchCommandsRequest_Request_RawDelete
	inRawDeleteRange = tikvpb.BatchCommandsRequest_Request_RawDeleteRange
	inRawGet         = tikvpb.BatchCommandsRequest_Request_RawGet
	inRawPut         = tikvpb.BatchCommandsRequest_Request_RawPut
	inRawScan        = tikvpb.BatchCommandsRequest_Request_RawScan
)

// frame sends a frame and returns the responses to its requests, keyed by id.
func (h *harness) frame(stream tikvpb.Tikv_BatchCommandsClient, ids []uint64, reqs []*request) map[uint64]*response {
	h.t.Helper()
	if err := stream.Send(&tikvpb.BatchCommandsRequest{Requests: reqs, RequestIds: ids}); err != nil {
		h.t.Fatal(err)
	}
	waiting := map[uint64]bool{}
	for _, id := range ids {
		waiting[id] = true
	}
	answers := map[uint64]*response{}
	for len(waiting) > 0 {
		r, err := stream.Recv()
		if err != nil {
			h.fail(fmt.Sprintf("responses to requests %v", ids), "the stream ended: "+err.Error())
		}
		if len(r.GetRequestIds()) != len(r.GetResponses()) {
			h.fail("one id per response in a frame",
				fmt.Sprintf("%d ids, %d responses", len(r.GetRequestIds()), len(r.GetResponses())))
		}
		for i, id := range r.GetRequestIds() {
			if !waiting[id] {
				h.fail("one response per request id",
					fmt.Sprintf("a second response for id %d, or a response without a request", id))
			}
			delete(waiting, id)
			answers[id] = r.GetResponses()[i]
		}
	}
	return answers
}

// TestBatchCommandsAnswersEachRequest sends one frame with twelve requests; ids[i] is the id of the
// i-th request. The requests may run in any order, so none of them reads a key that another writes.
func TestBatchCommandsAnswersEachRequest(t *testing.T) {
	h := newHarness(t, answered)
	h.batchPut(pair{"a", "1"}, pair{"b", ""}, pair{"x", "9"}, pair{"y", "9"}, pair{"z", "9"})
	stream, err := h.kv.BatchCommands(h.ctx())
	if err != nil {
		t.Fatal(err)
	}
	h.step("BatchCommands: one frame with every kind of raw request, and non-consecutive ids")
	ids := []uint64{900, 3, 77, 1 << 60, 5, 42, 6, 8, 1000, 11, 12, 13}
	got := h.frame(stream, ids, []*request{
		{Cmd: &inRawGet{RawGet: &kvrpcpb.RawGetRequest{Key: []byte("a")}}},
		{Cmd: &inRawGet{RawGet: &kvrpcpb.RawGetRequest{Key: []byte("missing")}}},
		{Cmd: &inRawBatchGet{RawBatchGet: &kvrpcpb.RawBatchGetRequest{Keys: bytesOf([]string{"b", "c?", "a"})}}},
		{Cmd: &inRawPut{RawPut: &kvrpcpb.RawPutRequest{Key: []byte("p"), Value: []byte("put")}}},
		{Cmd: &inRawBatchPut{RawBatchPut: &kvrpcpb.RawBatchPutRequest{Pairs: kvPairs(pair{"q", "bp"})}}},
		{Cmd: &inRawDelete{RawDelete: &kvrpcpb.RawDeleteRequest{Key: []byte("x")}}},
		{Cmd: &inRawBatchDelete{RawBatchDelete: &kvrpcpb.RawBatchDeleteRequest{Keys: bytesOf([]string{"y"})}}},
		{Cmd: &inRawScan{RawScan: &kvrpcpb.RawScanRequest{EndKey: []byte("c"), Limit: 5}}},
		{Cmd: &inRawDeleteRange{RawDeleteRange: &kvrpcpb.RawDeleteRangeRequest{StartKey: []byte("z")}}},
		{Cmd: &inRawPut{RawPut: &kvrpcpb.RawPutRequest{Key: nil, Value: []byte("no key")}}},
		{Cmd: &inRawBatchScan{RawBatchScan: &kvrpcpb.RawBatchScanRequest{
			Ranges: []*kvrpcpb.KeyRange{{StartKey: []byte("a"), EndKey: []byte("b")}}, EachLimit: 3}}},
		{Cmd: &inEmpty{Empty: &tikvpb.BatchCommandsEmptyRequest{TestId: 21}}},
	})

	// want fails the test unless the response with this id is correct. A getter such as GetRawPut
	// returns nil if the response has a different type.
	want := func(id uint64, what string, right bool) {
		t.Helper()
		if !right {
			h.fail(fmt.Sprintf("for id %d, %s", id, what), fmt.Sprint(got[id]))
		}
	}
	ok := func(r anyResponse) bool { return !failureOf(r, nil).any() }
	same := func(kvs []*kvrpcpb.KvPair, pairs ...pair) bool { return list(plain(kvs)) == list(pairs) }

	get := got[900].GetRawGet()
	want(900, `RawGet: "1"`, string(get.GetValue()) == "1" && !get.GetNotFound())
	want(3, `RawGet: not_found`, got[3].GetRawGet().GetNotFound())
	batchGet := got[77].GetRawBatchGet()
	want(77, `RawBatchGet: "b"="" "a"="1"`, same(batchGet.GetPairs(), pair{"b", ""}, pair{"a", "1"}))
	put := got[1<<60].GetRawPut()
	want(1<<60, "RawPut: no error", put != nil && ok(put))
	batchPut := got[5].GetRawBatchPut()
	want(5, "RawBatchPut: no error", batchPut != nil && ok(batchPut))
	del := got[42].GetRawDelete()
	want(42, "RawDelete: no error", del != nil && ok(del))
	batchDelete := got[6].GetRawBatchDelete()
	want(6, "RawBatchDelete: no error", batchDelete != nil && ok(batchDelete))
	scan := got[8].GetRawScan()
	want(8, `RawScan: "a"="1" "b"=""`, same(scan.GetKvs(), pair{"a", "1"}, pair{"b", ""}))
	deleteRange := got[1000].GetRawDeleteRange()
	want(1000, "RawDeleteRange: no error", deleteRange != nil && ok(deleteRange))
	batchScan := got[12].GetRawBatchScan()
	want(12, `RawBatchScan: "a"="1"`, same(batchScan.GetKvs(), pair{"a", "1"}))
	want(13, "Empty: test_id 21", got[13].GetEmpty().GetTestId() == 21)
	invalidPut := got[11].GetRawPut()
	want(11, "RawPut: an error for the empty key", invalidPut != nil && !ok(invalidPut))

	h.rule = roundTrip
	h.requireScan(query{limit: 10}, pair{"a", "1"}, pair{"b", ""}, pair{"p", "put"}, pair{"q", "bp"})
	h.requireAllClosed()
}

// TestBatchCommandsRunsRequestsConcurrently checks that a blocked request doesn't delay the
// responses to other requests in the same frame.
func TestBatchCommandsRunsRequestsConcurrently(t *testing.T) {
	h := newHarness(t, answered)
	h.put("a", "1")
	h.store.reset()
	release := make(chan struct{})
	h.store.onWrite = func(int) { <-release }
	stream, err := h.kv.BatchCommands(h.ctx())
	if err != nil {
		t.Fatal(err)
	}
	h.step("BatchCommands: a frame with a RawPut whose write blocks, and 20 RawGets")
	const putID, gets = 1, 20
	ids := []uint64{putID}
	reqs := []*request{{Cmd: &inRawPut{RawPut: &kvrpcpb.RawPutRequest{Key: []byte("b")}}}}
	for i := range uint64(gets) {
		ids = append(ids, putID+1+i)
		reqs = append(reqs, &request{Cmd: &inRawGet{RawGet: &kvrpcpb.RawGetRequest{Key: []byte("a")}}})
	}
	if err := stream.Send(&tikvpb.BatchCommandsRequest{Requests: reqs, RequestIds: ids}); err != nil {
		t.Fatal(err)
	}

	// All gets receive responses while the put's write is blocked.
	seen := map[uint64]bool{}
	for len(seen) < gets {
		r, err := stream.Recv()
		if err != nil {
			close(release)
			h.fail("responses to the 20 RawGets while the write is blocked",
				fmt.Sprintf("%d responses, then: %v", len(seen), err))
		}
		for i, id := range r.GetRequestIds() {
			unexpected := id == putID || seen[id]
			if unexpected || string(r.GetResponses()[i].GetRawGet().GetValue()) != "1" {
				h.fail(`one response "1" to each RawGet, and none to the RawPut yet`,
					fmt.Sprintf("id %d: %v", id, r.GetResponses()[i]))
			}
			seen[id] = true
		}
	}

	// The put's response follows its write.
	close(release)
	r, err := stream.Recv()
	onlyThePut := err == nil && len(r.GetRequestIds()) == 1 && r.GetRequestIds()[0] == putID
	if !onlyThePut || r.GetResponses()[0].GetRawPut() == nil {
		h.fail("the response to the RawPut after its write has finished", fmt.Sprint(r, err))
	}
}
