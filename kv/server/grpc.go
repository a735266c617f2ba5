// gRPC server options.

package server

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"tinykv/kv/coprocessor"
	"tinykv/kv/server/codec"
)

const (
	// maxMessageSize is the maximum message size in bytes. Clients put up to 128 requests in a
	// frame regardless of their size, and an oversized frame breaks the stream and every request on
	// it. The limit is therefore far above the largest value size.
	maxMessageSize = 64 << 20
	// maxResponseBytes limits a response's size so that it fits in a frame that already holds
	// others.
	maxResponseBytes = maxMessageSize - 2*frameBytes
	// maxSendSize limits the size of outgoing messages. It leaves room for the coprocessor, which
	// limits its own responses: a query without paging gets all of a region's rows at once.
	maxSendSize = 2 * coprocessor.MaxResponseBytes
	// connectionStreams limits the calls per connection whose responses the client hasn't received
	// yet. It matches TiKV's default.
	connectionStreams = 1024
	// callWorkers is the number of goroutines reused for unary calls, and for each stream's
	// requests. Additional requests get new goroutines, whose stacks must grow first.
	callWorkers = 128
	// pingInterval is how long a connection may be silent before the server sends a ping.
	pingInterval = 20 * time.Second
	// pingTimeout is how long the client may take to respond to a ping.
	pingTimeout = 10 * time.Second
	// minClientPing is the minimum interval between a client's pings. TiKV's client sends one every
	// 10 seconds.
	minClientPing = time.Second
)

// GRPCOptions returns the options for the gRPC server that serves s. Without them, calls have no
// limits, and errors don't reach clients in the expected form.
func (s *Server) GRPCOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		codec.ServerOption(),
		grpc.UnaryInterceptor(s.interceptUnary),
		grpc.StatsHandler(connectionStats{}),
		grpc.MaxRecvMsgSize(maxMessageSize),
		grpc.MaxSendMsgSize(maxSendSize),
		grpc.MaxConcurrentStreams(connectionStreams),
		grpc.NumStreamWorkers(callWorkers),
		grpc.InitialWindowSize(1 << 20),     // flow control: 1 MiB per stream
		grpc.InitialConnWindowSize(2 << 20), // flow control: 2 MiB per connection
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingInterval, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minClientPing, PermitWithoutStream: true}),
	}
}
