// The calls of the protocol: each as a unary call and, if the protocol has it, as a request of a
// BatchCommands frame.

package client

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// request is a call that can be sent in both ways.
type request struct {
	name string
	// Its time depends on the amount of data or on a queue, so only the caller's deadline bounds
	// it.
	slow   bool
	waited time.Duration // how long its call has taken before this attempt
	unary  func(ctx context.Context, kv tikvpb.TikvClient, opts ...grpc.CallOption) (response, error)
	frame  *frameRequest                         // nil: unary only
	unwrap func(*frameResponse) (response, bool) // false: the response has another type
}

// timeout returns the time for one attempt. It grows with the time that the call has taken: a store
// that is merely slow would otherwise serve only requests that their clients have given up, while
// the retries wait at the end of its line.
func (r *request) timeout(ctx context.Context) time.Duration {
	left := DefaultTimeout
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	if r.slow {
		return left
	}
	return min(left, max(attemptTimeout, r.waited))
}

// response is what all responses have in common.
type response interface {
	GetRegionError() *errorpb.Error
}

type (
	frameRequest  = tikvpb.BatchCommandsRequest_Request
	frameResponse = tikvpb.BatchCommandsResponse_Response
)

// rpc builds the request for a call.
func rpc[Req any, Res interface {
	comparable
	response
}](
	name string, req *Req, unary func(tikvpb.TikvClient, context.Context, *Req, ...grpc.CallOption) (Res, error),
	frame *frameRequest, unwrap func(*frameResponse) Res,
) request {
	r := request{name: name, frame: frame}
	r.unary = func(ctx context.Context, kv tikvpb.TikvClient, opts ...grpc.CallOption) (response, error) {
		return unary(kv, ctx, req, opts...)
	}
	r.unwrap = func(answer *frameResponse) (response, bool) {
		var none Res
		res := unwrap(answer)
		return res, res != none
	}
	return r
}

func rawGet(r *kvrpcpb.RawGetRequest) request {
	return rpc("RawGet", r, tikvpb.TikvClient.RawGet,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawGet{RawGet: r}}, (*frameResponse).GetRawGet)
}

func rawBatchGet(r *kvrpcpb.RawBatchGetRequest) request {
	return rpc("RawBatchGet", r, tikvpb.TikvClient.RawBatchGet,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawBatchGet{RawBatchGet: r}},
		(*frameResponse).GetRawBatchGet)
}

func rawPut(r *kvrpcpb.RawPutRequest) request {
	return rpc("RawPut", r, tikvpb.TikvClient.RawPut,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawPut{RawPut: r}}, (*frameResponse).GetRawPut)
}

func rawBatchPut(r *kvrpcpb.RawBatchPutRequest) request {
	return rpc("RawBatchPut", r, tikvpb.TikvClient.RawBatchPut,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawBatchPut{RawBatchPut: r}},
		(*frameResponse).GetRawBatchPut)
}

func rawDelete(r *kvrpcpb.RawDeleteRequest) request {
	return rpc("RawDelete", r, tikvpb.TikvClient.RawDelete,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawDelete{RawDelete: r}}, (*frameResponse).GetRawDelete)
}

func rawBatchDelete(r *kvrpcpb.RawBatchDeleteRequest) request {
	return rpc("RawBatchDelete", r, tikvpb.TikvClient.RawBatchDelete,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawBatchDelete{RawBatchDelete: r}},
		(*frameResponse).GetRawBatchDelete)
}

func rawScan(r *kvrpcpb.RawScanRequest) request {
	return rpc("RawScan", r, tikvpb.TikvClient.RawScan,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawScan{RawScan: r}}, (*frameResponse).GetRawScan)
}

func rawDeleteRange(r *kvrpcpb.RawDeleteRangeRequest) request {
	req := rpc("RawDeleteRange", r, tikvpb.TikvClient.RawDeleteRange,
		&frameRequest{Cmd: &tikvpb.BatchCommandsRequest_Request_RawDeleteRange{RawDeleteRange: r}},
		(*frameResponse).GetRawDeleteRange)
	req.slow = true
	return req
}

// The protocol has the following calls only as unary calls.

func rawCompareAndSwap(r *kvrpcpb.RawCASRequest) request {
	return rpc[kvrpcpb.RawCASRequest, *kvrpcpb.RawCASResponse](
		"RawCompareAndSwap", r, tikvpb.TikvClient.RawCompareAndSwap, nil, nil)
}

func rawGetKeyTTL(r *kvrpcpb.RawGetKeyTTLRequest) request {
	return rpc[kvrpcpb.RawGetKeyTTLRequest, *kvrpcpb.RawGetKeyTTLResponse](
		"RawGetKeyTTL", r, tikvpb.TikvClient.RawGetKeyTTL, nil, nil)
}

func rawChecksum(r *kvrpcpb.RawChecksumRequest) request {
	req := rpc[kvrpcpb.RawChecksumRequest, *kvrpcpb.RawChecksumResponse](
		"RawChecksum", r, tikvpb.TikvClient.RawChecksum, nil, nil)
	req.slow = true
	return req
}
