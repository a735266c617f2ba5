// The protocol's calls. Each can be sent as a unary gRPC call. Most can also be sent in a frame,
// which is a single message on a BatchCommands stream that holds many requests.

package client

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

// request is what the client sends to a store in one attempt of a call. It can be sent as a unary
// call or, unless the frame field is nil, in a frame.
type request struct {
	name    string
	message Request
	// slow means that only the caller's deadline bounds the attempt. Either its duration depends on
	// the amount of data or on a queue, or it is a write that can't be retried.
	slow   bool
	waited time.Duration // the time since the call's first attempt
	unary  func(ctx context.Context, kv tikvpb.TikvClient, opts ...grpc.CallOption) (Response, error)
	frame  *frameRequest                         // nil means unary only
	unwrap func(*frameResponse) (Response, bool) // extracts the response from a frame; false if the type is wrong

	sent *atomic.Bool // if not nil, set when the request is sent in a frame
}

// timeout returns the timeout for one attempt. It grows with the time the call has taken so far.
//
// A fixed timeout wouldn't work for a store with a long queue. Every attempt would time out before
// the store reached it, and the retry would join the back of the queue. The store would then serve
// only requests that their clients had abandoned.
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

type (
	frameRequest  = tikvpb.BatchCommandsRequest_Request
	frameResponse = tikvpb.BatchCommandsResponse_Response
)

// responsePointer is a call's response type. Its zero value is nil.
type responsePointer interface {
	comparable
	Response
}

// unaryMethod is a method of tikvpb.TikvClient.
type unaryMethod[Req, Res any] = func(tikvpb.TikvClient, context.Context, Req, ...grpc.CallOption) (Res, error)

// unaryRPC builds the request for a call that can't be sent in a frame.
func unaryRPC[Req Request, Res responsePointer](name string, req Req, unary unaryMethod[Req, Res]) request {
	return rpc(name, req, unary, nil, nil)
}

// rpc builds the request for a call. frame is req, wrapped for use in a frame. unwrap extracts the
// response from a frame.
//
// unary and unwrap are method expressions, such as tikvpb.TikvClient.RawGet. A method expression
// takes the receiver as its first argument.
func rpc[Req Request, Res responsePointer](
	name string, req Req, unary unaryMethod[Req, Res], frame *frameRequest, unwrap func(*frameResponse) Res,
) request {
	r := request{name: name, message: req, frame: frame}
	r.unary = func(ctx context.Context, kv tikvpb.TikvClient, opts ...grpc.CallOption) (Response, error) {
		return unary(kv, ctx, req, opts...)
	}
	r.unwrap = func(answer *frameResponse) (Response, bool) {
		var none Res
		res := unwrap(answer)
		return res, res != none
	}
	return r
}

func rawGet(r *kvrpcpb.RawGetRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawGet{RawGet: r}
	return rpc("RawGet", r, tikvpb.TikvClient.RawGet, &frameRequest{Cmd: cmd}, (*frameResponse).GetRawGet)
}

func rawBatchGet(r *kvrpcpb.RawBatchGetRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawBatchGet{RawBatchGet: r}
	return rpc("RawBatchGet", r, tikvpb.TikvClient.RawBatchGet, &frameRequest{Cmd: cmd},
		(*frameResponse).GetRawBatchGet)
}

func rawPut(r *kvrpcpb.RawPutRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawPut{RawPut: r}
	return rpc("RawPut", r, tikvpb.TikvClient.RawPut, &frameRequest{Cmd: cmd}, (*frameResponse).GetRawPut)
}

func rawBatchPut(r *kvrpcpb.RawBatchPutRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawBatchPut{RawBatchPut: r}
	return rpc("RawBatchPut", r, tikvpb.TikvClient.RawBatchPut, &frameRequest{Cmd: cmd},
		(*frameResponse).GetRawBatchPut)
}

func rawDelete(r *kvrpcpb.RawDeleteRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawDelete{RawDelete: r}
	return rpc("RawDelete", r, tikvpb.TikvClient.RawDelete, &frameRequest{Cmd: cmd}, (*frameResponse).GetRawDelete)
}

func rawBatchDelete(r *kvrpcpb.RawBatchDeleteRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawBatchDelete{RawBatchDelete: r}
	return rpc("RawBatchDelete", r, tikvpb.TikvClient.RawBatchDelete, &frameRequest{Cmd: cmd},
		(*frameResponse).GetRawBatchDelete)
}

func rawScan(r *kvrpcpb.RawScanRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawScan{RawScan: r}
	return rpc("RawScan", r, tikvpb.TikvClient.RawScan, &frameRequest{Cmd: cmd}, (*frameResponse).GetRawScan)
}

func rawDeleteRange(r *kvrpcpb.RawDeleteRangeRequest) request {
	cmd := &tikvpb.BatchCommandsRequest_Request_RawDeleteRange{RawDeleteRange: r}
	return rpc("RawDeleteRange", r, tikvpb.TikvClient.RawDeleteRange, &frameRequest{Cmd: cmd},
		(*frameResponse).GetRawDeleteRange)
}

// The protocol supports the following only as unary calls.

func rawCompareAndSwap(r *kvrpcpb.RawCASRequest) request {
	return unaryRPC("RawCompareAndSwap", r, tikvpb.TikvClient.RawCompareAndSwap)
}

func rawGetKeyTTL(r *kvrpcpb.RawGetKeyTTLRequest) request {
	return unaryRPC("RawGetKeyTTL", r, tikvpb.TikvClient.RawGetKeyTTL)
}

func rawChecksum(r *kvrpcpb.RawChecksumRequest) request {
	req := unaryRPC("RawChecksum", r, tikvpb.TikvClient.RawChecksum)
	req.slow = true
	return req
}
