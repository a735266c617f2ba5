// The steps that wrap a request, whether it arrived as a unary call or in a frame. Puts that share
// a write (batch_puts.go) are admitted here too, but record their own metrics.

package server

import (
	"context"
	"errors"
	"fmt"
	"path"
	"runtime/debug"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/kv/region"
	"tinykv/proto/tikvpb"
)

// handler runs one request and returns its response.
type handler func(ctx context.Context) (any, error)

// serve runs a request within the process's limits. A large response comes with a memory
// reservation (memory_limit.go), which the caller releases once the response is sent. Errors:
// errDeadlineExceeded, raw.ErrResultTooLarge, errors from enter and the handler.
func (s *Server) serve(
	ctx context.Context, method string, req any, h handler,
) (resp proto.Message, held *reservation, err error) {
	start := time.Now()
	defer func() { s.metrics.observe(method, time.Since(start), err, req) }()
	defer s.logPanic(method)
	if err := s.enter(req); err != nil {
		return nil, nil, err
	}
	defer s.leave()

	ctx, held = s.memory.reserve(ctx, req)
	answer, err := h(ctx)
	size := 0 // a response that holds no reserved memory is small, so it isn't measured
	if err == nil && held.held() {
		size = proto.Size(answer.(proto.Message))
	}
	// The handler limits only the size of the keys and values. Encoding adds a few bytes per pair,
	// so millions of tiny pairs can still be too large. The coprocessor has its own limit.
	if size > maxResponseBytes && method != "Coprocessor" {
		err = fmt.Errorf("%w: the response is %d bytes, ask for fewer pairs", raw.ErrResultTooLarge, size)
	}
	if err != nil {
		held.release()
		return nil, nil, s.failed(ctx, method, req, err)
	}
	if size <= smallBytes {
		held.release()
		held = nil
	}
	return answer.(proto.Message), held, nil
}

// enter applies every limit that can refuse a request before it starts. Unless it fails, the caller
// must call leave when the request ends. Errors: errTooManyRequests, errors from checkUnknownFields
// and checkRoom.
func (s *Server) enter(req any) error {
	select {
	case s.inFlight <- struct{}{}:
		s.metrics.running.Inc()
	default:
		return errTooManyRequests
	}
	err := checkUnknownFields(req)
	if err == nil {
		err = s.checkRoom(req)
	}
	if err != nil {
		s.leave()
	}
	return err
}

func (s *Server) leave() {
	s.metrics.running.Dec()
	<-s.inFlight
}

// failed returns the error to report for a failed request. It logs disk errors, as well as errors
// that may persist and that the client may never see.
func (s *Server) failed(ctx context.Context, method string, req any, err error) error {
	if errors.Is(err, engine.ErrFailed) || errors.Is(err, engine.ErrCorrupt) {
		s.log.Error("a request failed because of a disk error", "method", method, "err", err)
	} else if withholdsResponse(req, err) && !isTransient(ctx, err) {
		s.log.Warn("a commit failed, and its client can't know the outcome", "method", method, "err", err)
	}
	regionID := contextOf(req).GetRegionId()
	damaged := errors.Is(err, engine.ErrCorrupt)
	if damaged && s.hasOtherReplicas != nil && s.hasOtherReplicas(regionID) {
		// Leadership is about to move to another replica, so the client should retry.
		return &region.BusyError{Reason: "another replica must take over: " + err.Error()}
	}
	if errors.Is(err, context.DeadlineExceeded) && context.Cause(ctx) == errDeadlineExceeded {
		return errDeadlineExceeded
	}
	return err
}

// isTransient reports whether a request failed because it ran out of time or the leader lost track
// of it. That can happen to all requests on a store at the same time.
func isTransient(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.As(err, new(*region.UndeterminedError))
}

// withExecutionLimit applies the client's time limit for the request to ctx. A value of 0, or more
// than an hour, means no limit.
func withExecutionLimit(ctx context.Context, millis uint64) (context.Context, context.CancelFunc) {
	if millis == 0 || millis > uint64(time.Hour.Milliseconds()) {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, time.Duration(millis)*time.Millisecond, errDeadlineExceeded)
}

// logPanic logs the method of a request that panicked and lets the panic crash the process: an
// invariant is broken, so nothing in memory can be trusted. The data on disk is still valid.
func (s *Server) logPanic(method string) {
	if cause := recover(); cause != nil {
		s.log.Error("a request violated an invariant, exiting", "method", method, "panic", cause,
			"stack", string(debug.Stack()))
		panic(cause)
	}
}

// interceptUnary runs unary calls through serve.
func (s *Server) interceptUnary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler,
) (any, error) {
	method := path.Base(info.FullMethod)
	ctx, cancel := withExecutionLimit(ctx, contextOf(req).GetMaxExecutionDurationMs())
	defer cancel()
	next = s.withTTLs(ctx, req, next)
	resp, held, err := s.serve(ctx, method, req, func(ctx context.Context) (any, error) { return next(ctx, req) })
	if held != nil {
		return untilSent(resp, held), nil
	}
	if err == nil {
		return resp, nil
	}

	// Return the error as a gRPC status if it maps to one, and inside a response otherwise.
	if status := toStatus(err); status != nil {
		return nil, status
	}
	if withholdsResponse(req, err) {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	failure := newResponse(method)
	if failure == nil {
		return nil, err
	}
	setError(failure, err, req)
	return failure.Interface(), nil
}

// newResponse returns an empty response for a unary call, or nil if tikvpb.Tikv has no such call.
func newResponse(method string) protoreflect.Message {
	call := tikvpb.File_tikvpb_proto.Services().ByName("Tikv").Methods().ByName(protoreflect.Name(method))
	if call == nil {
		return nil
	}
	kind, err := protoregistry.GlobalTypes.FindMessageByName(call.Output().FullName())
	if err != nil {
		return nil
	}
	return kind.New()
}
