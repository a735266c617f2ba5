// The loop's event queue. There are three kinds of events:
//
//	requests   from clients          above the limit: region.BusyError
//	messages   from other stores     above the limit: their stream waits
//	results    from background jobs  always accepted; the number of jobs is bounded
//
// Each kind has its own limit, so messages can't displace requests, and requests can't displace the
// leader's heartbeats.

package raftstore

import (
	"context"
	"sync"

	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
)

// queued is an event in the queue, with its caller if it is a request.
type queued struct {
	event   store.Event
	caller  *caller
	failure error  // set instead of event if a background job failed to write
	inspect func() // set instead of event by InspectLog
	bytes   int    // the size of the event's data
	kind    kind   // defaults to result
}

type kind uint8

const (
	result kind = iota
	request
	message
	numKinds
)

// eventBytes is the approximate size of an event without its data.
const eventBytes = 256

// queue is bounded and has a single reader.
type queue struct {
	limit [numKinds]int // in bytes; 0 means no limit
	wake  chan struct{} // holds an element if the queue may have events

	mu     sync.Mutex // guards the fields below
	events []queued
	bytes  [numKinds]int
	closed bool
	space  chan struct{} // closed by the next take; nil if no caller is waiting for it
}

func newQueue(requestBytes, messageBytes int) *queue {
	q := &queue{wake: make(chan struct{}, 1)}
	q.limit[request] = requestBytes
	q.limit[message] = messageBytes
	return q
}

// add queues events of one kind. It queues all or none, so that the next turn sees them together.
// If the queue has no events of that kind, it accepts events of any size.
//
// If the limit would be exceeded, add returns a region.BusyError. A closed queue refuses requests
// with stoppedError and silently drops other events.
func (q *queue) add(events ...queued) error {
	kind := events[0].kind
	bytes := 0
	for i := range events {
		bytes += events[i].bytes + eventBytes
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		if kind == request {
			return stoppedError(events[0].event)
		}
		return nil
	}
	limit, used := q.limit[kind], q.bytes[kind]
	exceedsLimit := limit > 0 && used+bytes > limit
	if exceedsLimit && used > 0 {
		return &region.BusyError{Reason: "its queue is full"}
	}
	q.bytes[kind] += bytes
	q.events = append(q.events, events...)
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return nil
}

// addWaiting is like add but waits while the queue is full. It fails only with ctx's error.
func (q *queue) addWaiting(ctx context.Context, events ...queued) error {
	for {
		if err := q.add(events...); err == nil {
			return nil
		}
		space := q.awaitSpace()
		// Retry before waiting. A take between add and awaitSpace would have made room without
		// closing this channel.
		if err := q.add(events...); err == nil {
			return nil
		}
		select {
		case <-space:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitSpace returns a channel that the next take closes.
func (q *queue) awaitSpace() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.space == nil {
		q.space = make(chan struct{})
	}
	return q.space
}

// take returns all events in arrival order and empties the queue. Its argument is the result of the
// previous call, whose memory the queue reuses.
func (q *queue) take(processed []queued) []queued {
	clear(processed)
	q.mu.Lock()
	defer q.mu.Unlock()
	events := q.events
	q.events = processed[:0]
	q.bytes = [numKinds]int{}
	q.signalSpace()
	return events
}

// close returns the remaining events. The queue then accepts no more.
func (q *queue) close() []queued {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	rest := q.events
	q.events = nil
	q.signalSpace()
	return rest
}

// signalSpace wakes the goroutines waiting in addWaiting. The caller must hold q.mu.
func (q *queue) signalSpace() {
	if q.space != nil {
		close(q.space)
		q.space = nil
	}
}
