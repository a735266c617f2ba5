// The sending side of the gRPC network.

package transport

import (
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"tinykv/internal/sys/dial"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/proto/storepb"
)

const (
	// pingInterval is how long a connection may be silent before a ping is sent; gRPC's minimum is
	// 10 s. pingTimeout is how long the response may take. A stopped process is detected after the
	// sum of the two.
	pingInterval = 10 * time.Second
	pingTimeout  = 3 * time.Second
)

type grpcNetwork struct{ options []grpc.DialOption }

// GRPC returns the network used between processes. Each stream and each snapshot has its own
// connection. To receive, Register the transport with a grpc.Server that uses kv/server/codec,
// accepts messages of 33 MiB (slightly more than maxMessageBytes), and allows a ping every 10 s.
func GRPC(options ...grpc.DialOption) Network { return &grpcNetwork{options} }

func (n *grpcNetwork) join(*Transport)  {}
func (n *grpcNetwork) leave(*Transport) {}

// dial prepares a connection, which is established by the first call on it. A failed connection is
// not reused, because the store's address may have changed, so gRPC's own backoff never applies.
func (n *grpcNetwork) dial(addr string) (*grpc.ClientConn, error) {
	options := append([]grpc.DialOption{
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingTimeout}),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
	}, n.options...)
	conn, err := dial.GRPC(addr, options...)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w", addr, err)
	}
	return conn, nil
}

// grpcStream is a stream of raft messages to another store.
type grpcStream struct {
	to     uint64
	conn   *grpc.ClientConn
	stream grpc.ClientStreamingClient[storepb.Frame, storepb.RaftDone]
	arena  frameArena
	done   chan struct{} // closed when the stream has ended
	cause  error         // why it ended; valid after done is closed
}

func (n *grpcNetwork) open(ctx context.Context, h hello, addr string) (outboundStream, error) {
	conn, err := n.dial(addr)
	if err != nil {
		return nil, err
	}
	stream, err := storepb.NewStoreClient(conn).Raft(ctx)
	if err == nil {
		err = stream.Send(&storepb.Frame{Hello: h.toWire()})
	}
	if err == io.EOF { // the receiver has already refused; RecvMsg returns the reason
		err = refusal(h.to, stream.RecvMsg(new(storepb.RaftDone)))
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("connect to store %d at %s: %w", h.to, addr, err)
	}
	s := &grpcStream{to: h.to, conn: conn, stream: stream, done: make(chan struct{})}
	go s.watch()
	return s, nil
}

// watch waits for the stream to end and records the reason. The receiver sends nothing before the
// end, so RecvMsg blocks until then.
func (s *grpcStream) watch() {
	defer close(s.done)
	err := s.stream.RecvMsg(new(storepb.RaftDone))
	if err == nil {
		err = io.EOF
	}
	s.cause = fmt.Errorf("the stream to store %d has ended: %w", s.to, refusal(s.to, err))
}

func (s *grpcStream) send(messages []replica.Message) error {
	err := s.stream.Send(s.arena.build(messages))
	// The arena may be reused now. Send has encoded the frame, and these connections have no stats
	// handler that would read it later.
	s.arena.reset()
	if err == io.EOF { // the stream has ended, and watch gets the reason from RecvMsg
		<-s.done
		return s.cause
	}
	return err
}

func (s *grpcStream) ended() <-chan struct{} { return s.done }
func (s *grpcStream) err() error             { return s.cause }

func (s *grpcStream) close() {
	s.conn.Close()
	<-s.done
}

// refusal converts the status that a store uses to refuse a stream into a RefusedError. It returns
// other errors unchanged.
func refusal(store uint64, err error) error {
	if s := status.Convert(err); s.Code() == codes.FailedPrecondition {
		return &RefusedError{Store: store, Reason: s.Message()}
	}
	return err
}

// grpcSnapshot is a snapshot being sent.
type grpcSnapshot struct {
	to     uint64
	hello  *storepb.Hello // sent with the first chunk; nil afterwards
	conn   *grpc.ClientConn
	stream grpc.ClientStreamingClient[storepb.SnapshotChunk, storepb.SnapshotDone]
}

func (n *grpcNetwork) openSnapshot(ctx context.Context, h hello, addr string) (outboundSnapshot, error) {
	conn, err := n.dial(addr)
	if err != nil {
		return nil, err
	}
	stream, err := storepb.NewStoreClient(conn).Snapshot(ctx)
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("connect to store %d at %s: %w", h.to, addr, err)
	}
	return &grpcSnapshot{to: h.to, hello: h.toWire(), conn: conn, stream: stream}, nil
}

func (s *grpcSnapshot) send(chunk snapshot.Chunk) error {
	wire := &storepb.SnapshotChunk{Hello: s.hello, Data: chunk}
	s.hello = nil
	return s.stream.Send(wire)
}

func (s *grpcSnapshot) finish() error {
	answer, err := s.stream.CloseAndRecv()
	switch {
	case err != nil:
		return refusal(s.to, err)
	case answer.Outcome == storepb.SnapshotOutcome_TAKEN:
		return nil
	}
	return toRefusal(s.to, answer)
}

// toRefusal returns the error for an outcome other than TAKEN.
func toRefusal(store uint64, answer *storepb.SnapshotDone) error {
	return &RefusedError{
		Store: store, Busy: answer.Outcome == storepb.SnapshotOutcome_BUSY, Reason: answer.Reason,
	}
}

func (s *grpcSnapshot) close() { s.conn.Close() }
