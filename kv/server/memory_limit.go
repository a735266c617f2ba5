// The limit on the memory of responses.
//
//	read ──► more than smallBytes? ──► wait for a slot ──► read on ──► gRPC has sent the response ──► free the slot
//
// The size of a response is bounded, and so is the number of requests. But the product of the two
// bounds is more memory than a machine has. So a large response needs a slot, which is a permit of
// a semaphore, and there are only a few slots. A read that becomes large keeps its snapshot, waits
// for a slot, and then continues where it stopped. No handler runs twice.
//
// A write never waits here, because it holds latches. Two writes can return values:
// compare-and-swap and the pessimistic lock. If too many such values are still on their way to
// clients, these writes are refused before they write anything.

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
	// smallBytes is the size up to which a response needs no slot.
	smallBytes = 64 << 10
	// responseSlots bounds the large responses of the process: 256 MiB of keys and values if each
	// has the largest size, 32 MiB. Only the response to a query of TiDB that accepts no pages can
	// be larger: see coprocessor.MaxResponseBytes.
	responseSlots = 8
	// connectionSlots bounds the large responses of one connection, so that a client that doesn't
	// receive its responses leaves slots to others. A large response takes one slot of its
	// connection and one of the process.
	connectionSlots = 2
	// maxProbes bounds the probes that run at once. A probe is a call to the engine by a read
	// without a slot. Each probe may load a large value, because the size of a value is known only
	// after it is loaded.
	maxProbes = 16
	// maxWaiting bounds the reads that wait for a slot, so that they leave room for other requests.
	maxWaiting = defaultMaxRequests / 2
	// maxReturnedBytes bounds the values in the large responses of writes.
	maxReturnedBytes = 128 << 20
)

// errNoMemory refuses a request that has had no effect.
var errNoMemory = &region.BusyError{Reason: "too many large responses in progress"}

// responseMemory has the semaphores and counters that all requests of the process share.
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
	keys, values bool // whether the keys and the values that the request reads go into its response

	bytes    int   // the size of the response so far
	slot     bool  // a read has its slot
	returned int64 // a write's part of memory.returned
	released sync.Once
}

// reservationKey is the key of a request's reservation in its context.
type reservationKey struct{}

// reserve returns the reservation for a request, and a context that has it.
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

// needsSlot reports whether the request is a read that has no slot yet. Such a read must call count
// for each pair that it loads.
func (r *reservation) needsSlot() bool { return r != nil && !r.write && !r.slot }

// count adds a pair to the size of a read without a slot. If the read is large now, count tries to
// take a slot of the connection and a slot of the process. It reports false if that fails. Then the
// caller must drop the value and call wait.
func (r *reservation) count(cf engine.CF, key, value []byte) bool {
	if r.keys {
		r.bytes += len(key)
	}
	// A lock always counts, because even a response without values may report it. A large value
	// always counts, because it takes memory even if it is not returned.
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

// wait waits in line for a slot. Errors: errNoMemory, the error of ctx.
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

// countReturned counts a value that a write has read in order to return it. Error: errNoMemory.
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

// untilSent wraps a message for gRPC, so that the reservations of its responses are released when
// gRPC has sent it. Each of the reservations must hold memory (reservation.held).
func untilSent(message proto.Message, held ...*reservation) any {
	if len(held) == 0 {
		return message
	}
	release := func() {
		for _, r := range held {
			r.release()
		}
	}
	// If the connection breaks, gRPC drops the message and never calls Release. So the end of the
	// connection releases the reservations, too. They all belong to the same connection.
	stop := context.AfterFunc(held[0].conn.ctx, release)
	sent := func() {
		stop()
		release()
	}
	return &codec.Response{Message: message, Release: sent}
}

// connection is a client's connection. Its ctx ends when it is closed.
type connection struct {
	slots  *semaphore.Weighted
	ctx    context.Context
	cancel context.CancelFunc
}

// connectionKey is the key of a request's connection in its context.
type connectionKey struct{}

// connectionStats is a stats.Handler that tells each request its connection.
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
