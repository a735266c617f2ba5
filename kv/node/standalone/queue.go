// The write queue: queued batches share a write to the engine, and its sync.
//
//	Write ─┐
//	Write ─┼─► queue ──► take all ──► one engine.Write with a sync ──► answer each caller ──► again
//	Write ─┘
//
// A batch waits only while the disk writes the previous ones.

package standalone

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

// maxQueuedBytes has room for four batches of maximum size.
const maxQueuedBytes = 4 * engine.MaxBatchSize

// pending is a queued batch. Either the writer takes it or the caller cancels it: the first to change state wins.
type pending struct {
	batch *engine.Batch
	state atomic.Uint32
	done  chan error // gets the answer
}

const (
	waiting  = iota
	taken    // it is written, and its caller gets an answer
	canceled // it is never written
)

// queue writes batches to an engine.
type queue struct {
	engine engine.Engine
	opts   Options
	failed sync.Once     // for Options.Failed
	wake   chan struct{} // has an element if batches may be waiting
	ended  chan struct{} // is closed when the writer has stopped

	mu      sync.Mutex // guards all below
	waiting []*pending
	bytes   int // of the batches in waiting
	closed  bool
}

func newQueue(e engine.Engine, opts Options) *queue {
	q := &queue{engine: e, opts: opts, wake: make(chan struct{}, 1), ended: make(chan struct{})}
	go q.run()
	return q
}

// write queues a batch and waits for its answer.
func (q *queue) write(ctx context.Context, batch *engine.Batch) error {
	p := &pending{batch: batch, done: make(chan error, 1)}
	if err := q.add(p); err != nil {
		return err
	}
	select {
	case err := <-p.done:
		return err
	case <-ctx.Done():
		if p.state.CompareAndSwap(waiting, canceled) {
			return ctx.Err()
		}
		return <-p.done // the writer has taken it
	}
}

func (q *queue) add(p *pending) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return &region.BusyError{Reason: "it is stopping"}
	}
	if q.bytes+p.batch.Size() > maxQueuedBytes {
		return &region.BusyError{Reason: "its write queue is full"}
	}
	q.waiting = append(q.waiting, p)
	q.bytes += p.batch.Size()
	q.signal()
	return nil
}

// signal wakes the writer. Callers hold q.mu.
func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// run is the writer.
func (q *queue) run() {
	defer close(q.ended)
	for range q.wake {
		for {
			group, more := q.take()
			if len(group) > 0 {
				q.commit(group)
			}
			if !more {
				break
			}
		}
		if q.isClosed() {
			return
		}
	}
}

func (q *queue) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed && len(q.waiting) == 0
}

// take returns the next batches that share a write, and whether more are waiting.
func (q *queue) take() (group []*pending, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size, n := 0, 0
	for _, p := range q.waiting {
		if len(group) > 0 && (size+p.batch.Size() > engine.MaxBatchSize || !mayShare(p) || !mayShare(group[0])) {
			break
		}
		n++
		q.bytes -= p.batch.Size()
		if p.state.CompareAndSwap(waiting, taken) {
			group = append(group, p)
			size += p.batch.Size()
		}
	}
	q.waiting = append(q.waiting[:0:0], q.waiting[n:]...)
	return group, len(q.waiting) > 0
}

// mayShare reports whether a batch may share a write. A range delete may not: an engine may refuse it because of the number of its
// keys, and would refuse the other batches too.
func mayShare(p *pending) bool {
	for op := range p.batch.Ops() {
		if op.Kind == engine.OpDeleteRange {
			return false
		}
	}
	return true
}

// commit writes a group as one batch and returns the result to its callers.
func (q *queue) commit(group []*pending) {
	all := group[0].batch
	if len(group) > 1 {
		all = &engine.Batch{}
		for _, p := range group {
			all.Append(p.batch)
		}
	}
	start := time.Now()
	err := q.engine.Write(all, engine.Synced)
	if err == nil {
		q.opts.Wrote(len(group), all.Size(), time.Since(start))
	} else if !isRefusal(err) {
		q.failed.Do(func() { q.opts.Failed(err) })
	}
	for _, p := range group {
		p.done <- err
	}
}

// isRefusal reports whether err means that the engine refused the batch, rather than that the engine failed.
func isRefusal(err error) bool {
	return errors.Is(err, engine.ErrTooLarge) || errors.Is(err, engine.ErrClosed)
}

// close refuses new batches and waits until the queued ones are written.
func (q *queue) close() {
	q.mu.Lock()
	q.closed = true
	q.signal()
	q.mu.Unlock()
	<-q.ended
}
