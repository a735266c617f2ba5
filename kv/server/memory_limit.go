// The memory limit for responses.
//
//	read ──► more than smallBytes? ──► wait for a slot ──► read on ──► gRPC has sent the response ──► free the slot
//
// The size of a response is bounded, and so is the number of requests, but the product of the two
// bounds is more memory than a machine has. A large response therefore needs a slot (a semaphore
// permit), and there are only a few slots. A read that grows large keeps its snapshot, waits for a
// slot, and then resumes where it stopped. No handler runs twice.
//
// A write never waits here, because it holds latches. Two kinds of writes can return values:
// compare-and-swap and pessimistic locking. If too many such values are still in flight to clients,
// these writes are rejected before they write anything.

package server

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/stats"
	"google.golang.org/protobuf/proto"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/server/codec"
	coprocessorpb "tinykv/proto/coprocessor"
	"tinykv/proto/kvrpcpb"
)

const (
	// smallBytes is the largest response size that doesn't need a slot.
	smallBytes = 64 << 10
	// responseSlots bounds the number of large responses in the process: 256 MiB of keys and values
	// if each has the maximum size of 32 MiB. Only the response to a TiDB query that doesn't accept
	// pages can be larger: see coprocessor.MaxResponseBytes.
	responseSlots = 8
	// connectionSlots bounds the number of large responses per connection, so that a client that
	// isn't reading its responses leaves slots for others. A large response takes one connection
	// slot and one process slot.
	connectionSlots = 2
	// maxProbes bounds the number of concurrent probes. A probe is an engine call made by a read
	// that has no slot. Each probe may load a large value, because a value's size isn't known until
	// it is loaded.
	maxProbes = 16
	// maxWaiting bounds the number of reads waiting for a slot, to leave room for other requests.
	maxWaiting = defaultMaxRequests / 2
	// maxReturnedBytes bounds the total size of the values in large write responses.
	maxReturnedBytes = 128 << 20
)

// errNoMemory rejects a request that has had no effect.
var errNoMemory = &region.BusyError{Reason: "too many large responses in progress"}

// responseMemory holds the semaphores and counters shared by all requests in the process.
type responseMemory struct {
	slots, probes *semaphore.Weighted
	waiting       atomic.Int64 // see maxWaiting
	returned      atomic.Int64 // see maxReturnedBytes
}

func newResponseMemory() *responseMemory {
	return &responseMemory{slots: semaphore.NewWeighted(responseSlots), probes: semaphore.NewWeighted(maxProbes)}
}

// A reservation tracks the memory of one response. A request whose response is always small has a
// nil reservation.
type reservation struct {
	memory       *responseMemory
	conn         *connection
	write        bool // the request is a write, so it must not wait
	keys, values bool // whether the keys and values that the request reads go into its response

	bytes    int   // the size of the response so far
	slot     bool  // the read holds a slot
	returned int64 // a write's share of memory.returned
	released sync.Once
}

// reservationKey is the context key for a request's reservation.
type reservationKey struct{}

// reserve returns the reservation for a request and a context that carries it.
func (m *responseMemory) reserve(ctx context.Context, req any) (context.Context, *reservation) {
	conn, ok := ctx.Value(connectionKey{}).(*connection)
	if !ok {
		return ctx, nil // the request didn't come over gRPC, so its response is not sent
	}
	var r *reservation
	switch req := req.(type) {
	case interface{ GetKeyOnly() bool }: // the scans
		r = &reservation{keys: true, values: !req.GetKeyOnly()}
	case *kvrpcpb.RawGetRequest, *kvrpcpb.RawBatchGetRequest, *kvrpcpb.GetRequest, *kvrpcpb.BatchGetRequest,
		*kvrpcpb.ScanLockRequest, *kvrpcpb.MvccGetByKeyRequest, *kvrpcpb.MvccGetByStartTsRequest:
		r = &reservation{keys: true, values: true}
	case *coprocessorpb.Request: // its executors need memory even if its response is small
		r = &reservation{keys: true, values: true}
	case *kvrpcpb.RawGetKeyTTLRequest, *kvrpcpb.RawChecksumRequest:
		r = &reservation{}
	case *kvrpcpb.RawCASRequest, *kvrpcpb.PessimisticLockRequest:
		r = &reservation{write: true}
	default:
		return ctx, nil
	}
	r.memory = m
	r.conn = conn
	return context.WithValue(ctx, reservationKey{}, r), r
}

// needsSlot reports whether the request is a read that doesn't have a slot yet. Such a read must
// call count for each pair it loads.
func (r *reservation) needsSlot() bool { return r != nil && !r.write && !r.slot }

// count adds a pair to the size of a read that has no slot. If the read is now large, count tries
// to take a connection slot and a process slot. If that fails, it returns false, and the caller
// must drop the value and call wait.
func (r *reservation) count(cf engine.CF, key, value []byte) bool {
	if r.keys {
		r.bytes += len(key)
	}
	// A lock always counts, because even a response without values may report it. A large value
	// always counts, because it uses memory even if it isn't returned.
	if r.values || cf == engine.Lock || len(value) > smallBytes {
		r.bytes += len(value)
	}
	if r.bytes <= smallBytes {
		return true
	}
	if !r.conn.slots.TryAcquire(1) {
		return false
	}
	r.slot = r.memory.slots.TryAcquire(1)
	if !r.slot {
		r.conn.slots.Release(1)
	}
	return r.slot
}

// wait queues for a slot. Errors: errNoMemory, ctx's error.
func (r *reservation) wait(ctx context.Context) error {
	defer r.memory.waiting.Add(-1)
	if r.memory.waiting.Add(1) > maxWaiting {
		return errNoMemory
	}
	if err := r.conn.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	if err := r.memory.slots.Acquire(ctx, 1); err != nil {
		r.conn.slots.Release(1)
		return err
	}
	r.slot = true
	return nil
}

// countReturned counts a value that a write has read and will return. Error: errNoMemory.
func (r *reservation) countReturned(cf engine.CF, value []byte) error {
	isWrite := r != nil && r.write
	if !isWrite || cf == engine.Lock {
		return nil
	}
	r.bytes += len(value)
	if r.bytes <= smallBytes {
		return nil
	}
	r.returned += int64(len(value))
	if r.memory.returned.Add(int64(len(value))) > maxReturnedBytes {
		return errNoMemory
	}
	return nil
}

// held reports whether there is anything to release.
func (r *reservation) held() bool { return r != nil && (r.slot || r.returned > 0) }

// release frees the memory after the handler has returned. Any goroutine may call it, any number of
// times.
func (r *reservation) release() {
	if !r.held() {
		return
	}
	r.released.Do(func() {
		r.memory.returned.Add(-r.returned)
		if r.slot {
			r.memory.slots.Release(1)
			r.conn.slots.Release(1)
		}
	})
}

// untilSent wraps a message for gRPC so that the reservations for its responses are released once
// gRPC has sent it. Each reservation must hold memory (reservation.held).
func untilSent(message proto.Message, held ...*reservation) any {
	if len(held) == 0 {
		return message
	}
	release := func() {
		for _, r := range held {
			r.release()
		}
	}
	// If the connection breaks, gRPC drops the message and never calls Release, so the reservations
	// are also released when the connection ends. They all belong to the same connection.
	stop := context.AfterFunc(held[0].conn.ctx, release)
	sent := func() {
		stop()
		release()
	}
	return &codec.Response{Message: message, Release: sent}
}

// connection is a client connection. Its ctx ends when the connection is closed.
type connection struct {
	slots  *semaphore.Weighted
	ctx    context.Context
	cancel context.CancelFunc
}

// connectionKey is the context key for a request's connection.
type connectionKey struct{}

// connectionStats is a stats.Handler that tags each request with its connection.
type connectionStats struct{}

// TagConn implements stats.Handler.
func (connectionStats) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	c := &connection{slots: semaphore.NewWeighted(connectionSlots)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return context.WithValue(ctx, connectionKey{}, c)
}

// HandleConn implements stats.Handler.
func (connectionStats) HandleConn(ctx context.Context, event stats.ConnStats) {
	if _, ended := event.(*stats.ConnEnd); ended {
		ctx.Value(connectionKey{}).(*connection).cancel()
	}
}

// TagRPC implements stats.Handler.
func (connectionStats) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// HandleRPC implements stats.Handler.
func (connectionStats) HandleRPC(context.Context, stats.RPCStats) {}
