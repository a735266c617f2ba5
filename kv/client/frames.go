// Frames: many requests in one message on a BatchCommands stream. Responses come in any order and
// are matched by id.
//
//	callers ──► queue ──► writer: all queued requests in one frame ──► stream ──► store
//	   ▲                                                                            │
//	   └────────────── reader: by id, from the table of requests in flight ◄────────┘
//
// The writer never waits for more requests: the next ones queue up while it is writing a frame.

package client

import (
	"context"
	"runtime"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/region/regionpb"
	"tinykv/proto/tikvpb"
)

const (
	maxFrameRequests = 128  // requests per frame, as in TiKV's client
	queueSize        = 1024 // requests that can wait for the writer
	// maxFrameBytes is the size at which a frame stops accepting requests, and at which a request
	// is sent as a unary call. A frame over a store's message size limit would break the stream and
	// fail all requests on it.
	maxFrameBytes = 1 << 20
)

// frames is the stream on one connection. It is opened by the first request and reopened after a
// failure.
type frames struct {
	kv         tikvpb.TikvClient
	queue      chan *pending
	ctx        context.Context
	cancel     context.CancelFunc
	goroutines sync.WaitGroup // writer and readers

	mu       sync.Mutex // guards the fields below
	nextID   uint64
	inFlight map[uint64]*pending // requests awaiting a response, by id
	stream   *frameStream        // nil if not open
}

type frameStream struct {
	tikvpb.Tikv_BatchCommandsClient
	cancel context.CancelFunc
}

// pending is a request in flight.
type pending struct {
	ctx       context.Context
	req       request
	encoded   []byte      // req.frame in wire format
	result    chan result // capacity 1
	id        uint64      // 0 until the writer takes the request; guarded by frames.mu
	cancelled bool        // the writer must skip it; guarded by frames.mu
}

type result struct {
	res Response
	err error
}

func newFrames(kv tikvpb.TikvClient) *frames {
	f := &frames{kv: kv, queue: make(chan *pending, queueSize), inFlight: map[uint64]*pending{}}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	f.goroutines.Go(f.write)
	return f
}

// send queues a request and waits until the response arrives or ctx ends.
func (f *frames) send(ctx context.Context, req request) (Response, error) {
	// The request shares its keys and values with the caller, which may modify them as soon as it
	// gives up, so the writer needs a copy.
	encoded, err := proto.Marshal(req.frame)
	if err != nil {
		return nil, unsent{status.Error(codes.InvalidArgument, err.Error())}
	}
	p := &pending{ctx: ctx, req: req, encoded: encoded, result: make(chan result, 1)}
	queue := f.queue
	for {
		select {
		case queue <- p:
			queue = nil // a nil channel blocks, so the request is queued only once
		case answer := <-p.result:
			return answer.res, answer.err
		case <-ctx.Done():
			return nil, f.cancelRequest(p, status.FromContextError(ctx.Err()).Err())
		case <-f.ctx.Done():
			return nil, f.cancelRequest(p, ErrClosed)
		}
	}
}

// cancelRequest abandons a request and returns the error for its caller. If the writer hasn't taken
// the request yet, it never will, and the error is wrapped in the unsent type. The caller may then
// retry the request even if it modifies data.
func (f *frames) cancelRequest(p *pending, err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p.id == 0 {
		p.cancelled = true
		return unsent{err}
	}
	delete(f.inFlight, p.id) // a late response is ignored
	return err
}

// write is the writer: it owns the sending side of the stream.
func (f *frames) write() {
	previousCount := 0 // the number of requests in the previous frame
	for {
		var first *pending
		select {
		case first = <-f.queue:
		case <-f.ctx.Done():
			return
		}
		// Connecting can take seconds, during which the request must count as unsent.
		s, err := f.currentStream()
		if err != nil {
			first.result <- result{err: unsent{err}}
			continue
		}
		var frame tikvpb.BatchCommandsRequest
		size := f.add(&frame, first)
		if previousCount > 1 || f.countInFlight() > 1 {
			// Several callers are active, and the first has just woken the writer. Go runs a woken
			// goroutine next, so unless the writer yields, most frames carry only one request.
			runtime.Gosched()
		}
		f.addQueued(&frame, size)
		previousCount = len(frame.Requests)
		if len(frame.Requests) == 0 {
			continue // all callers have given up
		}
		_ = s.Send(&frame) // if this fails, the reader receives the error and returns it to the callers
	}
}

func (f *frames) countInFlight() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.inFlight)
}

// addQueued adds queued requests to a frame of size bytes, until the frame is full or the queue is
// empty.
func (f *frames) addQueued(frame *tikvpb.BatchCommandsRequest, size int) {
	for len(frame.Requests) < maxFrameRequests && size < maxFrameBytes {
		select {
		case p := <-f.queue:
			size += f.add(frame, p)
		default:
			return
		}
	}
}

// add adds a request to the frame, unless its caller has given up or the stream has failed. It
// returns the number of bytes added.
func (f *frames) add(frame *tikvpb.BatchCommandsRequest, p *pending) int {
	// Protobuf writes a message's unknown fields verbatim, so nothing is encoded twice.
	req := &frameRequest{}
	req.ProtoReflect().SetUnknown(p.encoded)

	f.mu.Lock()
	defer f.mu.Unlock()
	if p.cancelled || p.ctx.Err() != nil {
		return 0
	}
	if f.stream == nil { // the reader has exited, so no response or error would arrive
		p.result <- result{err: unsent{status.Error(codes.Unavailable, "the stream to the store ended")}}
		return 0
	}
	f.nextID++
	p.id = f.nextID
	f.inFlight[p.id] = p
	if p.req.sent != nil {
		p.req.sent.Store(true)
	}
	frame.Requests = append(frame.Requests, req)
	frame.RequestIds = append(frame.RequestIds, p.id)
	return len(p.encoded)
}

// currentStream returns the stream, opening it if necessary.
func (f *frames) currentStream() (*frameStream, error) {
	f.mu.Lock()
	s := f.stream
	f.mu.Unlock()
	if s != nil {
		return s, nil
	}
	ctx, cancel := context.WithCancel(f.ctx)
	client, err := f.kv.BatchCommands(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	s = &frameStream{client, cancel}
	f.mu.Lock()
	f.stream = s
	f.mu.Unlock()
	f.goroutines.Go(func() { f.read(s) })
	return s, nil
}

// read receives the responses on one stream. When the stream ends, the requests in flight fail,
// because they will never get a response.
func (f *frames) read(s *frameStream) {
	for {
		frame, err := s.Recv()
		if err == nil && len(frame.GetResponses()) != len(frame.GetRequestIds()) {
			err = status.Error(codes.Internal, "a frame has different numbers of responses and ids")
		}
		if err != nil {
			f.streamFailed(s, err)
			return
		}
		for i, id := range frame.GetRequestIds() {
			f.deliver(id, frame.GetResponses()[i])
		}
	}
}

// deliver passes a response to the caller waiting on the request with this id.
func (f *frames) deliver(id uint64, res *frameResponse) {
	f.mu.Lock()
	p, ok := f.inFlight[id]
	delete(f.inFlight, id)
	f.mu.Unlock()
	if !ok {
		return // its caller has given up
	}
	if res.GetCmd() == nil { // the store withheld the response, which is the same as losing it
		p.result <- result{err: status.Error(codes.Unavailable, "the store doesn't know the outcome")}
		return
	}
	r, ok := p.req.unwrap(res)
	if !ok {
		err := status.Errorf(codes.Unimplemented, "the store responded to %s with %T", p.req.name, res.GetCmd())
		p.result <- result{err: err}
		return
	}
	p.result <- result{res: r}
}

// streamFailed closes a stream and fails all requests in flight.
func (f *frames) streamFailed(s *frameStream, err error) {
	s.cancel()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stream == s {
		f.stream = nil
	}
	// The error applies to the stream, so its code says nothing about any individual request.
	// Report the store as unavailable. Only Unimplemented keeps its code, because retrying can't
	// help in that case.
	switch end := status.Convert(err); {
	case end.Code() == codes.Unavailable && end.Message() == regionpb.StreamDrained:
		// gRPC delivers a stream's status after all its responses, so these requests never started.
		err = unsent{err}
	case end.Code() != codes.Unimplemented:
		err = status.Errorf(codes.Unavailable, "the stream to the store ended: %v", end.Message())
	}
	for id, p := range f.inFlight {
		delete(f.inFlight, id)
		p.result <- result{err: err}
	}
}

// close ends the stream and waits for its goroutines.
func (f *frames) close() {
	f.cancel()
	f.goroutines.Wait()
}
