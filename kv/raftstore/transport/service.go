// The receiving side of the gRPC network.
//
// A gRPC call can block on the network, on the handler, or while waiting for an earlier session to
// end. The only way to interrupt a blocked Recv is to return from the gRPC method, so serve does
// the call's work in a second goroutine. The method returns when that work completes or the call's
// context is cancelled.

package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/kv/raftstore/snapshot"
	"tinykv/proto/storepb"
)

// service implements the storepb.Store gRPC service for a Transport.
type service struct {
	storepb.UnimplementedStoreServer
	t *Transport
}

func registerService(g grpc.ServiceRegistrar, t *Transport) {
	storepb.RegisterStoreServer(g, &service{t: t})
}

var (
	// errMalformed ends a stream that sent an invalid frame or chunk.
	errMalformed = errors.New("malformed")
	// errHelloTimeout ends a stream that didn't send its initial hello in time.
	errHelloTimeout = errors.New("no hello within the timeout")
	// errTooMany refuses a stream that would exceed maxInbound.
	errTooMany = errors.New("this store has too many streams from other stores: do they belong to its cluster?")
)

type (
	raftStream     = grpc.ClientStreamingServer[storepb.Frame, storepb.RaftDone]
	snapshotStream = grpc.ClientStreamingServer[storepb.SnapshotChunk, storepb.SnapshotDone]
)

// Raft receives raft messages from one store until either side ends the stream.
func (s *service) Raft(stream raftStream) error {
	done := new(storepb.RaftDone)
	err := s.t.serve(stream.Context(), func(ctx context.Context, cancel context.CancelCauseFunc) (err error) {
		done.Messages, err = s.t.receiveFrames(ctx, cancel, stream)
		return err
	})
	if err != nil {
		return toStatus(err)
	}
	return stream.SendAndClose(done)
}

// Snapshot receives one snapshot.
func (s *service) Snapshot(stream snapshotStream) error {
	err := s.t.serve(stream.Context(), func(ctx context.Context, cancel context.CancelCauseFunc) error {
		return s.t.receiveChunks(ctx, cancel, stream)
	})
	if answer := toAnswer(err); answer != nil {
		return stream.SendAndClose(answer)
	}
	return toStatus(err)
}

// serve runs a call's work in its own goroutine. It returns the error from work, or context.Cause
// if the context is done first. Close waits for any work that is still running.
func (t *Transport) serve(
	ctx context.Context, work func(ctx context.Context, cancel context.CancelCauseFunc) error,
) error {
	done, err := t.beginInbound()
	if err != nil {
		return err
	}
	ctx, cancel := t.joinContext(ctx)
	result := make(chan error, 1)
	go func() {
		defer done()
		result <- work(ctx, cancel)
	}()
	defer cancel(nil)
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// receiveFrames passes frames to the handler until the stream ends. It returns the number of
// messages.
func (t *Transport) receiveFrames(
	ctx context.Context, cancel context.CancelCauseFunc, stream raftStream,
) (messages uint64, err error) {
	stop := t.startHelloTimeout(cancel, t.options.HelloTimeout)
	frame, err := stream.Recv()
	stop()
	if err != nil && err != io.EOF {
		return 0, t.receiveError(err)
	}
	if err == io.EOF || frame.Hello == nil {
		return 0, t.malformed("hello: missing from the first frame")
	}
	s, err := t.acceptSession(ctx, cancel, toHello(frame.Hello))
	if err != nil {
		return 0, err
	}
	defer s.end()

	// The first frame may also carry messages. With its hello removed, it is handled like any
	// other.
	frame.Hello = nil
	for {
		if err := t.receiveFrame(s, frame); err != nil {
			return messages, err
		}
		messages += uint64(len(frame.Messages))
		frame, err = stream.Recv()
		if err == io.EOF {
			return messages, nil
		}
		if err != nil {
			return messages, t.receiveError(err)
		}
	}
}

// startHelloTimeout cancels a stream if it doesn't send its hello in time. stop stops the timer.
func (t *Transport) startHelloTimeout(cancel context.CancelCauseFunc, timeout time.Duration) (stop func() bool) {
	timer := time.AfterFunc(timeout, func() {
		t.count(func(s *Stats) { s.Refused.HelloTimeout++ })
		cancel(errHelloTimeout)
	})
	return timer.Stop
}

// receiveFrame checks a frame and passes its messages to the session. An error ends the stream.
func (t *Transport) receiveFrame(s *session, frame *storepb.Frame) error {
	if frame.Hello != nil {
		return t.malformed("hello: in a frame other than the first")
	}
	messages, err := toMessages(frame, s.from, t.options.StoreID)
	if err != nil {
		return t.malformed(err.Error())
	}
	if !s.receive(messages) {
		return context.Cause(s.ctx)
	}
	return nil
}

// receiveChunks reads the hello and passes the chunks to the handler.
func (t *Transport) receiveChunks(
	ctx context.Context, cancel context.CancelCauseFunc, stream snapshotStream,
) error {
	stop := t.startHelloTimeout(cancel, t.options.SnapshotStallTimeout) // the hello is in the first chunk
	first, err := stream.Recv()
	stop()
	if err != nil && err != io.EOF {
		return t.receiveError(err)
	}
	if err == io.EOF || first.Hello == nil {
		return t.malformed("hello: missing from the first chunk")
	}
	h := toHello(first.Hello)
	if err := t.checkHello(h); err != nil {
		return err
	}

	// The first chunk has already been read. The handler gets it on its first call to next, without
	// the hello.
	first.Hello = nil
	return t.receiveSnapshot(ctx, cancel, h.from, func() (snapshot.Chunk, error) {
		if first != nil {
			wire := first
			first = nil
			return t.readChunk(wire)
		}
		wire, err := stream.Recv()
		if err != nil {
			return nil, t.receiveError(err)
		}
		return t.readChunk(wire)
	})
}

// readChunk checks a received chunk and returns its data.
func (t *Transport) readChunk(wire *storepb.SnapshotChunk) (snapshot.Chunk, error) {
	if wire.Hello != nil {
		return nil, t.malformed("hello: in a chunk other than the first")
	}
	chunk, err := toChunk(wire)
	if err != nil {
		return nil, t.malformed(err.Error())
	}
	return chunk, nil
}

// malformed counts an invalid message and returns the error that ends its stream.
func (t *Transport) malformed(what string) error {
	t.count(func(s *Stats) { s.Refused.Malformed++ })
	return fmt.Errorf("%w: %s", errMalformed, what)
}

// receiveError converts an error from Recv. gRPC itself rejects bytes that fail to decode
// (Internal) and oversized messages (ResourceExhausted). Both count as malformed. Other errors are
// returned unchanged.
func (t *Transport) receiveError(err error) error {
	if s := status.Convert(err); s.Code() == codes.Internal || s.Code() == codes.ResourceExhausted {
		return t.malformed(s.Message())
	}
	return err
}

// toAnswer returns the response to a snapshot that ended with err, or nil if err has a gRPC status
// code (statusCode). Such an error applies to the call rather than the snapshot, so the call ends
// with that status.
func toAnswer(err error) *storepb.SnapshotDone {
	switch {
	case err == nil:
		return &storepb.SnapshotDone{Outcome: storepb.SnapshotOutcome_TAKEN}
	case errors.Is(err, errBusy):
		return &storepb.SnapshotDone{Outcome: storepb.SnapshotOutcome_BUSY, Reason: err.Error()}
	case statusCode(err) != codes.Unknown:
		return nil
	}
	return &storepb.SnapshotDone{Outcome: storepb.SnapshotOutcome_REFUSED, Reason: err.Error()}
}

// toStatus returns the gRPC status for an error.
func toStatus(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(statusCode(err), err.Error())
}

// statusCode returns the gRPC code for an error, or codes.Unknown if the error has none.
func statusCode(err error) codes.Code {
	switch {
	case errors.Is(err, errMalformed):
		return codes.InvalidArgument
	case errors.Is(err, errHelloTimeout):
		return codes.DeadlineExceeded
	case errors.Is(err, errTooMany):
		return codes.ResourceExhausted
	case errors.Is(err, errOtherCluster), errors.Is(err, errOtherStore), errors.Is(err, errOtherVersion):
		return codes.FailedPrecondition
	case errors.Is(err, errSuperseded):
		return codes.Aborted
	case errors.Is(err, ErrClosed), errors.Is(err, ErrCut), errors.Is(err, ErrSnapshotStalled):
		return codes.Unavailable
	case errors.Is(err, context.Canceled):
		return codes.Canceled
	}
	return status.Code(err)
}
