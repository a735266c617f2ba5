// BatchCommands: many requests and responses on one stream. A frame is one message on the stream
// and carries several requests or several responses.
//
//	receiver ──frames──► loop ──► a worker for each request ──responses──► sender
//	                       │            (at most streamRequests)            │
//	                       └── takes no frame while that many run           └── all that are ready go into one frame
//
// The frames, receive and send methods implement the receiver, the loop and the sender,
// respectively. Gets and puts may share a worker: see batch_job.go.
//
// The client needs no limit of its own, because a full stream slows it down. While streamRequests
// requests are in flight, the loop accepts no more frames. The receiver then stops receiving, and
// gRPC's flow control blocks the client. The same happens if the client doesn't read its responses:
// the sender blocks, so the workers can't hand off their responses, and their requests stay in
// flight.

package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/proto/tikvpb"
)

const (
	// streamRequests limits the number of concurrent requests per stream.
	streamRequests = 1024
	// frameResponses limits the responses per frame. It matches the number of requests a client
	// puts in a frame.
	frameResponses = 128
	// frameBytes is the size at which a frame is sent without adding more responses.
	frameBytes = 1 << 20
)

type (
	batchStream = grpc.BidiStreamingServer[tikvpb.BatchCommandsRequest, tikvpb.BatchCommandsResponse]
	batchFrame  = tikvpb.BatchCommandsRequest
)

// BatchCommands sends one response for each request in each frame. Responses carry the request's id
// and are sent as soon as they are ready, in any order. For the one exception, see lostResponse. It
// returns:
//   - nil once the client has closed its side and all responses have been sent.
//   - Unavailable with regionpb.StreamDrained when the store stops. It first responds to all the
//     requests it has started.
//   - InvalidArgument if a frame doesn't have one id per request.
//   - the stream's error if a response could not be sent.
func (s *Server) BatchCommands(stream batchStream) error {
	b := &batchSession{
		server:    s,
		stream:    stream,
		inFlight:  make(chan struct{}, streamRequests),
		tasks:     make(chan func()),
		responses: make(chan pendingResponse, frameResponses),
	}
	sent := make(chan error, 1)
	go func() { sent <- b.send() }()
	err := b.receive()
	b.running.Wait()
	close(b.tasks)
	close(b.responses)
	// After a lost response, the client must not get StreamDrained, or it would retry a request
	// that has already taken effect.
	return cmp.Or(<-sent, err)
}

// batchSession is the server's state for one BatchCommands stream.
type batchSession struct {
	server    *Server
	stream    batchStream
	running   sync.WaitGroup // counts the tasks that have not finished
	inFlight  chan struct{}  // one element per in-flight request
	tasks     chan func()    // unbuffered: passes a task to an idle worker
	workers   atomic.Int64   // number of workers started so far
	responses chan pendingResponse
}

// pendingRequest is a request that hasn't started yet.
type pendingRequest struct {
	id      uint64
	command frameCommand
	rc      *kvrpcpb.Context // the command's
	limit   *sharedLimit
}

// pendingResponse is a response that hasn't been sent yet.
type pendingResponse struct {
	id       uint64 // the request's id
	response *batchResponse
	held     *reservation // memory reserved for a large response (memory_limit.go); nil for a small one
}

// receive starts requests until the stream ends, then returns the reason it ended.
func (b *batchSession) receive() error {
	frames, failed := b.frames()
	for {
		select {
		case frame := <-frames:
			if err := b.start(frame); err != nil {
				return err
			}
		case err := <-failed:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-b.server.stopping:
			return status.Error(codes.Unavailable, regionpb.StreamDrained)
		}
	}
}

// frames returns a channel of received frames and a channel for the error that ends the stream.
//
// It calls Recv in a separate goroutine, so that receive can return when the store stops. Only the
// end of the stream interrupts Recv, and the stream ends when BatchCommands returns.
func (b *batchSession) frames() (<-chan *batchFrame, <-chan error) {
	frames := make(chan *batchFrame)
	failed := make(chan error, 1)
	go func() {
		for {
			frame, err := b.stream.Recv()
			if err != nil {
				failed <- err
				return
			}
			select {
			case frames <- frame:
			case <-b.stream.Context().Done():
				failed <- status.FromContextError(b.stream.Context().Err()).Err()
				return
			}
		}
	}()
	return frames, failed
}

// start runs each request in the frame on its own worker, so that a slow request doesn't delay the
// others. Only point gets and small puts may share a worker.
func (b *batchSession) start(frame *batchFrame) error {
	if len(frame.GetRequests()) != len(frame.GetRequestIds()) {
		return status.Errorf(codes.InvalidArgument, "a frame of %d requests has %d ids",
			len(frame.GetRequests()), len(frame.GetRequestIds()))
	}
	ctx := b.stream.Context()

	// Consecutive requests with the same time limit share one timer, which stops when its last user
	// releases it. This function also counts as a user, so the timer keeps running until all of
	// those requests have started.
	var limit *sharedLimit
	defer func() { limit.release() }()
	var gets, puts []pendingRequest
	startBatches := func() {
		b.startJobs(puts, b.runPuts)
		b.startJobs(gets, b.runGets)
		gets, puts = nil, nil
	}
	defer startBatches()
	for i, req := range frame.GetRequests() {
		if len(b.inFlight) == cap(b.inFlight) { // these requests must not wait for room that they occupy
			startBatches()
		}
		select {
		case b.inFlight <- struct{}{}:
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
		c := commandOf(req)
		rc := contextOf(c.message)
		millis := rc.GetMaxExecutionDurationMs()
		if limit == nil || limit.millis != millis {
			limit.release()
			limit = newSharedLimit(ctx, millis)
		}
		p := pendingRequest{frame.GetRequestIds()[i], c, rc, limit.share()}
		switch {
		case b.server.readyForSnapshot(req):
			gets = append(gets, p)
		case b.server.readyForSharedWrite(req):
			puts = append(puts, p)
		default:
			b.startAlone(p)
		}
	}
	return nil
}

// startAlone runs a request on a worker of its own.
func (b *batchSession) startAlone(p pendingRequest) { b.assign(func() { b.run(b.server, p) }) }

// assign hands a task to an idle worker or starts a new one. The loop or another task may call it.
// The first callWorkers workers live until the stream ends; later ones exit after one task. Reusing
// a goroutine saves time because its stack has already grown.
func (b *batchSession) assign(task func()) {
	b.running.Add(1)
	select {
	case b.tasks <- task:
		return
	default:
	}
	stays := b.workers.Add(1) <= callWorkers
	go func() {
		task()
		b.running.Done()
		if stays {
			for next := range b.tasks {
				next()
				b.running.Done()
			}
		}
	}()
}

// run executes one request on s and queues its response.
func (b *batchSession) run(s *Server, p pendingRequest) {
	resp, held := s.dispatch(p.limit.ctx, p.command)
	b.respond(p, resp, held)
}

// respond ends a request. It doesn't wait for room in the queue of responses, because its caller
// may hold a snapshot, and the client may never read.
func (b *batchSession) respond(p pendingRequest, resp *batchResponse, held *reservation) {
	p.limit.release()
	if resp == nil {
		<-b.inFlight
		return // the client must time out; see lostResponse
	}
	response := pendingResponse{p.id, resp, held}
	select {
	case b.responses <- response:
		<-b.inFlight
	default:
		b.assign(func() {
			b.responses <- response
			<-b.inFlight
		})
	}
}

// sharedLimit is a timer shared by consecutive requests in a frame that have the same execution
// limit, usually the whole frame. In a profile of puts, per-request timers and stack growth (see
// assign) accounted for a tenth of the leader's work.
type sharedLimit struct {
	millis uint64
	ctx    context.Context
	cancel context.CancelFunc
	users  atomic.Int64
}

// newSharedLimit returns a limit with one user.
func newSharedLimit(ctx context.Context, millis uint64) *sharedLimit {
	l := &sharedLimit{millis: millis}
	l.ctx, l.cancel = withExecutionLimit(ctx, millis)
	return l.share()
}

// share adds a user, which must call release, and returns l.
func (l *sharedLimit) share() *sharedLimit {
	l.users.Add(1)
	return l
}

// release removes a user and stops the timer if it was the last. l may be nil.
func (l *sharedLimit) release() {
	if l != nil && l.users.Add(-1) == 0 {
		l.cancel()
	}
}

// send sends responses until b.responses is closed. If the stream breaks, send discards the
// responses so that no worker blocks on b.responses, and returns the stream's error.
func (b *batchSession) send() (err error) {
	for first := range b.responses {
		if len(b.inFlight) > 1 {
			// Let other workers finish first, so that their responses share this frame. With 100
			// clients on two cores, this raises get throughput by 25%.
			runtime.Gosched()
		}
		frame, held := b.gather(first)
		if err == nil {
			err = b.stream.SendMsg(untilSent(frame, held...))
			b.server.metrics.frame.Observe(float64(len(frame.Responses)))
		}
		if err != nil {
			for _, r := range held {
				r.release()
			}
		}
	}
	return err
}

// gather builds a frame from first and any other responses that are ready, and returns it along
// with their reservations. It never waits: responses accumulate in b.responses while the previous
// frame is being sent.
func (b *batchSession) gather(first pendingResponse) (frame *tikvpb.BatchCommandsResponse, held []*reservation) {
	frame = &tikvpb.BatchCommandsResponse{}
	size := 0
	next := first
	for {
		frame.Responses = append(frame.Responses, next.response)
		frame.RequestIds = append(frame.RequestIds, next.id)
		if feedback := next.response.GetGetHealthFeedback().GetHealthFeedback(); feedback != nil {
			frame.HealthFeedback = feedback // TiKV's client reads it here
		}
		if next.held != nil {
			held = append(held, next.held)
		}
		size += proto.Size(next.response)
		if len(frame.Responses) == frameResponses || size >= frameBytes {
			return frame, held
		}

		var open bool
		select {
		case next, open = <-b.responses:
			if !open {
				return frame, held
			}
		default: // no other response is ready
			return frame, held
		}
	}
}
