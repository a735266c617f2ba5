// Requests as values, so that a test can list requests of different kinds in one table.

package stage1b_test

import "tinykv/proto/kvrpcpb"

// call is a request of any kind, with a name for failure messages.
type call struct {
	name string
	do   sender
}

// A sender sends one request.
type sender = func(h *harness) (anyResponse, error)

// Each of the following functions returns a sender for a request.

func rawGet(req *kvrpcpb.RawGetRequest) sender {
	return func(h *harness) (anyResponse, error) { return h.kv.RawGet(h.ctx(), req) }
}

func rawPut(req *kvrpcpb.RawPutRequest) sender {
	return func(h *harness) (anyResponse, error) { return h.kv.RawPut(h.ctx(), req) }
}

func rawSwap(req *kvrpcpb.RawCASRequest) sender {
	return func(h *harness) (anyResponse, error) { return h.kv.RawCompareAndSwap(h.ctx(), req) }
}

func rawScan(s query) sender {
	return func(h *harness) (anyResponse, error) { return h.kv.RawScan(h.ctx(), s.request()) }
}

func rawDelete(cf, key string) sender {
	req := &kvrpcpb.RawDeleteRequest{Cf: cf, Key: []byte(key)}
	return func(h *harness) (anyResponse, error) { return h.kv.RawDelete(h.ctx(), req) }
}

func rawDeleteRange(start, end string) sender {
	req := &kvrpcpb.RawDeleteRangeRequest{StartKey: []byte(start), EndKey: []byte(end)}
	return func(h *harness) (anyResponse, error) { return h.kv.RawDeleteRange(h.ctx(), req) }
}

func rawBatchGet(keys ...string) sender {
	req := &kvrpcpb.RawBatchGetRequest{Keys: bytesOf(keys)}
	return func(h *harness) (anyResponse, error) { return h.kv.RawBatchGet(h.ctx(), req) }
}

func rawBatchPut(pairs ...pair) sender { return rawBatchPutWithTTLs(nil, pairs...) }

func rawBatchPutWithTTLs(ttls []uint64, pairs ...pair) sender {
	req := &kvrpcpb.RawBatchPutRequest{Ttls: ttls, Pairs: kvPairs(pairs...)}
	return func(h *harness) (anyResponse, error) { return h.kv.RawBatchPut(h.ctx(), req) }
}

func rawBatchDelete(keys ...string) sender {
	req := &kvrpcpb.RawBatchDeleteRequest{Keys: bytesOf(keys)}
	return func(h *harness) (anyResponse, error) { return h.kv.RawBatchDelete(h.ctx(), req) }
}
