// The driver for tso.Oracle, and the Tso stream.

package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"tinykv/proto/pdpb"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/tso"
)

// timestamps runs an Oracle: it supplies the current time, saves the upper bound below which the
// Oracle may allocate, and wakes the callers.
type timestamps struct {
	records Leadership
	opts    *Options
	clock   *steadyClock   // the oracle's time source
	persist sync.WaitGroup // the in-flight write

	mu      sync.Mutex // guards the fields below; not held while writing
	oracle  *tso.Oracle
	nextID  uint64                       // the id of the latest request
	waiting map[uint64]chan<- tso.Effect // where to send the Grant or Reject, by request id
}

// newTimestamps resumes from saved, the durable bound in milliseconds since 1970.
func newTimestamps(records Leadership, opts *Options, saved int64) *timestamps {
	t := &timestamps{
		records: records,
		opts:    opts,
		clock:   newSteadyClock(opts.Now),
		oracle:  tso.New(saved, tso.Options{}),
		waiting: map[uint64]chan<- tso.Effect{},
	}
	t.clock.advance(saved)
	return t
}

// skip ensures that all later timestamps have a physical part above millis, even after a restart.
func (t *timestamps) skip(ctx context.Context, millis int64) error {
	t.clock.advance(millis + 1)
	// Request timestamps until one is high enough. The first may not be: while the oracle is saving
	// a bound, it stays below that bound regardless of the clock.
	for {
		grant, err := t.get(ctx, 1)
		if err != nil {
			return err
		}
		if grant.Last.Physical > millis {
			return nil
		}
	}
}

// maxLead is how far timestamps may be ahead of the wall clock without a warning. Each scheduler
// recovery adds a minute.
const maxLead = 10 * time.Minute

// health reports a problem if timestamps are far ahead of the wall clock.
func (t *timestamps) health() cluster.Health {
	_, lead := t.clock.read()
	if lead <= maxLead {
		return nil
	}
	return cluster.Health{{
		Kind: cluster.TimestampsAhead,
		What: fmt.Sprintf("timestamps are %s ahead of the scheduler's clock", cluster.FormatDuration(lead)),
		Remedy: "set that clock if it is behind. Timestamps can't go backwards: transactions work as usual, but " +
			"programs that read the date from a timestamp are off by that much",
	}}
}

// get returns count timestamps, or an error from package tso.
func (t *timestamps) get(ctx context.Context, count uint32) (tso.Grant, error) {
	answer := make(chan tso.Effect, 1)
	t.mu.Lock()
	t.nextID++
	id := t.nextID
	t.waiting[id] = answer
	now := t.clock.now().UnixMilli()
	t.execute(t.oracle.Request(now, id, count))
	t.mu.Unlock()

	select {
	case e := <-answer:
		if refused, ok := e.(tso.Reject); ok {
			return tso.Grant{}, refused.Err
		}
		if !t.records.Valid() {
			return tso.Grant{}, ErrNotLeader // the next leader may have issued later timestamps
		}
		return e.(tso.Grant), nil
	case <-ctx.Done():
		return tso.Grant{}, ctx.Err() // the timestamps go unused
	}
}

// execute carries out effects. The caller must hold mu.
func (t *timestamps) execute(effects []tso.Effect) {
	for _, e := range effects {
		switch e := e.(type) {
		case tso.Persist:
			t.persist.Add(1)
			go t.save(e.UpTo)
		case tso.Grant:
			t.answer(e.ID, e)
		case tso.Reject:
			t.answer(e.ID, e)
		}
	}
}

// answer passes a Grant or a Reject to the get call that made the request. The caller must hold mu.
func (t *timestamps) answer(id uint64, e tso.Effect) {
	t.waiting[id] <- e // never blocks: the channel has room for the only answer
	delete(t.waiting, id)
}

// save writes the bound upTo and reports the outcome to the oracle. It runs in its own goroutine.
func (t *timestamps) save(upTo int64) {
	defer t.persist.Done()
	err := save(t.records, map[string]any{recordTimestamp: boundRecord{uint64(upTo)}})
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.opts.Logger.Error("could not save the timestamp bound", "bound", upTo, "err", err)
		t.execute(t.oracle.PersistFailed(err))
		return
	}
	now := t.clock.now().UnixMilli()
	t.execute(t.oracle.Persisted(now))
}

// stop rejects waiting and future requests.
func (t *timestamps) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.execute(t.oracle.Stop())
}

// wait waits for the in-flight write. Call stop first.
func (t *timestamps) wait() { t.persist.Wait() }

// Tso responds to the requests on a stream in order.
func (s *Server) Tso(stream grpc.BidiStreamingServer[pdpb.TsoRequest, pdpb.TsoResponse]) error {
	return handleStream(s.ctx, stream, func(req *pdpb.TsoRequest) error {
		l, err := s.leaderOf(req.GetHeader())
		if err != nil {
			return err
		}
		if l.recovering.Load() {
			return toStatus(cluster.ErrRecovering) // clients retry
		}
		start := time.Now()
		grant, err := l.timestamps.get(stream.Context(), req.GetCount())
		s.metrics.timestamps.Observe(time.Since(start).Seconds())
		if err != nil {
			return toStatus(err)
		}
		return stream.Send(&pdpb.TsoResponse{
			Header:    s.header(),
			Count:     grant.Count,
			Timestamp: &pdpb.Timestamp{Physical: grant.Last.Physical, Logical: grant.Last.Logical},
		})
	})
}

// handleStream calls handle for each message on a stream until the client closes the stream, handle
// fails, or ctx is done. The caller passes the server's context as ctx. Without it, a stream could
// delay server shutdown indefinitely.
func handleStream[Req, Res any](
	ctx context.Context, stream grpc.BidiStreamingServer[Req, Res], handle func(*Req) error,
) error {
	type received struct {
		req *Req
		err error
	}
	messages := make(chan received)
	// ctx can't interrupt Recv, so call it in a goroutine. The goroutine exits when the stream's
	// context is cancelled, which gRPC does once the handler returns.
	go func() {
		for {
			req, err := stream.Recv()
			select {
			case messages <- received{req, err}:
			case <-stream.Context().Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return toStatus(ErrNotLeader)
		case <-stream.Context().Done(): // the goroutine may exit without forwarding Recv's error
			return toStatus(stream.Context().Err())
		case m := <-messages:
			if m.err != nil {
				return streamError(m.err)
			}
			if err := handle(m.req); err != nil {
				return err
			}
		}
	}
}
