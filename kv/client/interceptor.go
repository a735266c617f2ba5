// Interceptors: a hook around each request to a store, for tracing, counting and fault injection.

package client

import (
	"context"

	"tinykv/proto/errorpb"
	"tinykv/proto/kvrpcpb"
)

// Interceptor is called instead of sending a request, and usually returns the results of rpc.Send.
// It may be called concurrently. To make an attempt fail as if the connection had broken, return a
// gRPC status with code Unavailable. The client then assumes that the store may have received the
// request.
type Interceptor func(ctx context.Context, rpc RPC) (Response, error)

// RPC is one attempt to send a request to a store.
type RPC struct {
	Method  string // as in the protocol, such as "KvPrewrite"
	Request Request
	Send    func(context.Context) (Response, error) // sends Request and waits for the response
}

// Request is a request from package kvrpcpb, such as *kvrpcpb.PrewriteRequest.
type Request interface{ GetContext() *kvrpcpb.Context }

// Response is a response from package kvrpcpb, such as *kvrpcpb.PrewriteResponse.
type Response interface{ GetRegionError() *errorpb.Error }

// intercepted is a transport that passes each request through an Interceptor.
type intercepted struct {
	transport
	interceptor Interceptor
}

// send implements transport.
func (i intercepted) send(ctx context.Context, addr string, req request) (Response, error) {
	send := func(ctx context.Context) (Response, error) { return i.transport.send(ctx, addr, req) }
	return i.interceptor(ctx, RPC{Method: req.name, Request: req.message, Send: send})
}
