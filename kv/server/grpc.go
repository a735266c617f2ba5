// Options of the gRPC server.

package server

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"tinykv/kv/coprocessor"
	"tinykv/kv/server/codec"
)

const (
	// maxMessageSize bounds a message, in bytes. Clients put up to 128 requests into a frame
	// without regard to their sizes, and a frame above the limit breaks the stream with all
	// requests on it. So the limit is far above the size of the largest value.
	maxMessageSize = 64 << 20
	// maxResponseBytes bounds a response, so that it fits into a frame that has others already.
	maxResponseBytes = maxMessageSize - 2*frameBytes
	// maxSendSize bounds a message that the server sends. It leaves room for the coprocessor, which
	// bounds its responses itself: a query without pages gets all rows of a region at once.
	maxSendSize = 2 * coprocessor.MaxResponseBytes
	// connectionStreams bounds the calls of one connection whose responses the client has not
	// received yet. It is TiKV's default.
	connectionStreams = 1024
	// callWorkers is the number of goroutines that are reused for unary calls, and for the requests
	// of each stream. Further requests get new goroutines, whose stacks must grow first.
	callWorkers = 128
	// pingInterval is how long a connection may be silent before the server sends a ping.
	pingInterval = 20 * time.Second
	// pingTimeout is how long the client may take to respond to a ping.
	pingTimeout = 10 * time.Second
	// minClientPing is the shortest interval between pings of a client. TiKV's client sends one
	// every 10 seconds.
	minClientPing = time.Second
)

// GRPCOptions returns the options of the gRPC server that serves s. Without them its calls have no
// limits, and their errors don't reach clients in the form that they expect.
func (s *Server) GRPCOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		codec.ServerOption(),
		grpc.UnaryInterceptor(s.interceptUnary),
		grpc.StatsHandler(connectionStats{}),
		grpc.MaxRecvMsgSize(maxMessageSize),
		grpc.MaxSendMsgSize(maxSendSize),
		grpc.MaxConcurrentStreams(connectionStreams),
		grpc.NumStreamWorkers(callWorkers),
		grpc.InitialWindowSize(1 << 20),     // flow control: 1 MiB for each stream
		grpc.InitialConnWindowSize(2 << 20), // flow control: 2 MiB for each connection
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingInterval, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minClientPing, PermitWithoutStream: true}),
	}
}
