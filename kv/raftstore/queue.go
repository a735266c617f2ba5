// The queue of events for the loop.
//
//	requests   from clients          above the limit: region.BusyError
//	messages   from other stores     above the limit: their stream waits
//	results    of our own work       always accepted; their number is bounded by the work
//
// Each kind has its own limit. So messages can't displace requests, and requests can't displace the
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
	failure error // instead of an event: a background job could not write
	bytes   int
	kind    kind
}

type kind uint8

const (
	result kind = iota
	request
	message
	numKinds
)

// eventBytes is about the size of an event without its data.
const eventBytes = 256

// queue is bounded and has one reader.
type queue struct {
	limit [numKinds]int // bytes; 0: none
	wake  chan struct{} // has an element if the queue may have events

	mu     sync.Mutex // guards all below
	events []queued
	bytes  [numKinds]int
	closed bool
	space  chan struct{} // is closed by the next take; nil if no caller waits for it
}

func newQueue(requestBytes, messageBytes int) *queue {
	q := &queue{wake: make(chan struct{}, 1)}
	q.limit[request] = requestBytes
	q.limit[message] = messageBytes
	return q
}

// add queues events of one kind, all or none, so that the next turn has them together. An empty
// queue accepts events of any size.
// Errors: region.BusyError above the limit; stoppedError for a request to a closed queue, which
// ignores all other events.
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
	if limit > 0 && used > 0 && used+bytes > limit {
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

// addWaiting is add, but waits while the queue is full. It fails only with the error of ctx.
func (q *queue) addWaiting(ctx context.Context, events ...queued) error {
	for q.add(events...) != nil {
		space := q.awaitSpace()
		if q.add(events...) == nil { // take came before awaitSpace
			return nil
		}
		select {
		case <-space:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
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

// take returns all events in the order of arrival, and empties the queue. The argument processed
// is the result of the previous call, whose memory the queue reuses.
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

// close returns the remaining events. The queue accepts no more.
func (q *queue) close() []queued {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	rest := q.events
	q.events = nil
	q.signalSpace()
	return rest
}

func (q *queue) signalSpace() {
	if q.space != nil {
		close(q.space)
		q.space = nil
	}
}
