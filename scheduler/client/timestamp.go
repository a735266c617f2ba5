// Timestamps, requested in batches on one stream.

package client

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/proto/pdpb"
)

const (
	// maxTimestampBatch limits how many callers share a request. PD's client has the same limit.
	maxTimestampBatch = 10000
	// timestampQueue is the number of callers that can wait without blocking each other.
	timestampQueue = 1024
)

// Timestamp returns a timestamp greater than any received before this call.
func (c *Client) Timestamp(ctx context.Context) (Timestamp, error) {
	// The first attempt skips withDeadline, because deriving a context would cost several times as
	// much as getting the timestamp. The attempt still terminates, because attemptTimeout bounds
	// each batch.
	begun := time.Now()
	ts, err := c.timestamps.get(ctx)
	if err == nil {
		return ts, nil
	}

	// Retry, as Client.call does for other requests.
	ctx, cancel := c.withDeadline(ctx)
	defer cancel()
	var bestErr error // the error that best explains why the attempts so far have failed
	for pause := minBackoff; err != nil; pause = min(2*pause, maxBackoff) {
		const what = "get a timestamp"
		bestErr = moreTelling(bestErr, err)
		if c.ctx.Err() != nil {
			return Timestamp{}, wrap(what, ErrClosed)
		}
		if ctx.Err() != nil {
			return Timestamp{}, c.timeoutError(what, ctx, begun, bestErr)
		}
		if !retryable(err) {
			return Timestamp{}, wrap(what, err)
		}
		if !sleep(ctx, pause) {
			return Timestamp{}, c.timeoutError(what, ctx, begun, bestErr)
		}
		ts, err = c.timestamps.get(ctx)
	}
	return ts, nil
}

// batcher collects requests into batches. One goroutine owns the stream. While it waits for a
// response, callers queue up, and they all share the next request.
type batcher struct {
	client   *Client
	requests chan timestampRequest
	done     sync.WaitGroup // waits for the goroutine
	start    sync.Once      // starts the goroutine on the first request
}

type timestampRequest struct {
	ctx    context.Context
	result chan<- timestampResult // has capacity 1
}

type timestampResult struct {
	ts  Timestamp
	err error
}

func newBatcher(c *Client) *batcher {
	return &batcher{client: c, requests: make(chan timestampRequest, timestampQueue)}
}

// get queues a request and waits for the result.
func (b *batcher) get(ctx context.Context) (Timestamp, error) {
	b.start.Do(func() {
		b.done.Add(1)
		go b.run()
	})
	result := make(chan timestampResult, 1)
	select {
	case b.requests <- timestampRequest{ctx, result}:
	case <-ctx.Done():
		return Timestamp{}, ctx.Err()
	case <-b.client.ctx.Done():
		return Timestamp{}, ErrClosed
	}
	select {
	case answer := <-result:
		return answer.ts, answer.err
	case <-ctx.Done():
		return Timestamp{}, ctx.Err()
	case <-b.client.ctx.Done():
		return Timestamp{}, ErrClosed
	}
}

// wait waits for the goroutine, which exits when the Client's context is done.
func (b *batcher) wait() {
	b.start.Do(func() {}) // keeps it from starting later
	b.done.Wait()
}

// run is the batcher's goroutine. It sends one request per batch until the Client is closed.
func (b *batcher) run() {
	defer b.done.Done()
	var s tsoStream
	defer func() { s.close() }()
	for {
		batch := b.nextBatch()
		if len(batch) == 0 {
			return
		}
		first, err := s.request(b.client, uint32(len(batch)))
		if err != nil {
			s.close()
			b.client.forgetLeader()
		}

		// The callers get consecutive timestamps, or they all get the same error.
		for i, caller := range batch {
			ts := first
			ts.Logical += int64(i)
			caller.result <- timestampResult{ts, err}
		}
	}
}

// nextBatch waits for a request and returns it along with all other queued requests. It returns
// none once the Client is closed.
func (b *batcher) nextBatch() []timestampRequest {
	var batch []timestampRequest
	add := func(req timestampRequest) {
		if req.ctx.Err() == nil { // skip callers that have given up
			batch = append(batch, req)
		}
	}
	for len(batch) == 0 {
		select {
		case req := <-b.requests:
			add(req)
		case <-b.client.ctx.Done():
			return nil
		}
	}
	for len(batch) < maxTimestampBatch {
		select {
		case req := <-b.requests:
			add(req)
		default:
			return batch
		}
	}
	return batch
}

// tsoStream is the stream to the leader, opened by the first request.
type tsoStream struct {
	tso    grpc.BidiStreamingClient[pdpb.TsoRequest, pdpb.TsoResponse]
	header *pdpb.RequestHeader
	leader string
	cancel context.CancelFunc
}

// request fetches count timestamps and returns the first. After an error, the stream must be
// closed.
func (s *tsoStream) request(c *Client, count uint32) (Timestamp, error) {
	if s.tso == nil {
		if err := s.open(c); err != nil {
			return Timestamp{}, err
		}
	}
	stopWatching := c.watch(s.leader, s.cancel)
	defer stopWatching()
	if err := s.tso.Send(&pdpb.TsoRequest{Header: s.header, Count: count}); err != nil {
		_, err = s.tso.Recv() // Recv returns the reason the stream ended
		return Timestamp{}, streamError(err)
	}
	res, err := s.tso.Recv()
	if err != nil {
		return Timestamp{}, streamError(err)
	}

	// The response contains the last of the count timestamps. They differ only in their logical
	// parts, and the first logical part must not be negative.
	if res.GetCount() != count || res.GetTimestamp().GetLogical() < int64(count)-1 {
		err := status.Errorf(codes.Internal, "requested %d timestamps, but the scheduler returned %v", count, res)
		return Timestamp{}, err
	}
	last := res.GetTimestamp()
	return Timestamp{Physical: last.GetPhysical(), Logical: last.GetLogical() - int64(count) + 1}, nil
}

// open finds the leader and opens the stream to it.
func (s *tsoStream) open(c *Client) error {
	findCtx, done := context.WithTimeout(c.ctx, attemptTimeout)
	defer done()
	pd, header, leader, err := c.leaderClient(findCtx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.ctx)
	stopWatching := c.watch(leader, cancel)
	defer stopWatching()
	tso, err := pd.Tso(ctx)
	if err != nil {
		cancel()
		return streamError(err)
	}
	s.tso = tso
	s.header = header
	s.leader = leader
	s.cancel = cancel
	return nil
}

func (s *tsoStream) close() {
	if s.cancel != nil {
		s.cancel()
	}
	*s = tsoStream{}
}

// streamError makes the error retryable if the stream simply ended or was cancelled, because a new
// stream may work. It returns other gRPC errors unchanged.
func streamError(err error) error {
	s, ok := status.FromError(err)
	if !ok || s.Code() == codes.Canceled {
		return status.Errorf(codes.Unavailable, "the timestamp stream ended: %v", err)
	}
	return err
}
