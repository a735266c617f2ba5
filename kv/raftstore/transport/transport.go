// Transport: its options, its methods, and the state shared by all streams.

package transport

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
)

var (
	// ErrClosed means that the transport was closed.
	ErrClosed = errors.New("the transport is closed")
	// ErrCut means that the other store has been cut off by Transport.Cut.
	ErrCut = errors.New("the store is cut off")
)

// Handler receives what other stores send. Its methods are called from multiple goroutines. The
// context is cancelled when the stream ends or the transport closes, and the method must then
// return.
type Handler interface {
	// Receive receives a store's messages in the order they were sent. There is only one call at a
	// time per store. If it blocks, only that store's stream waits. The handler owns the slice.
	Receive(ctx context.Context, from uint64, messages []replica.Message)

	// ReceiveSnapshot reads a snapshot's chunks and returns nil once the whole snapshot is durable.
	// next returns the next chunk, which the handler owns, or io.EOF after the last one. If next
	// fails or the snapshot is not wanted, ReceiveSnapshot must delete any chunks it has stored and
	// return an error, whose text is passed to the sender.
	ReceiveSnapshot(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error

	// Unreachable reports that messages to a store may have been lost. It is called when a
	// connection fails or the store's queue is full. A full queue is reported at most once per
	// backoff interval.
	Unreachable(ctx context.Context, store uint64)
}

// Resolver looks up store addresses. It is called before each connection attempt, since an address
// may change.
type Resolver interface {
	// Address returns host:port.
	Address(ctx context.Context, store uint64) (string, error)
}

// Options configures a Transport. ClusterID, StoreID and Resolver are required. For other fields,
// zero means the default.
type Options struct {
	ClusterID, StoreID uint64
	Resolver           Resolver
	Removed            func(store uint64) bool // reports whether to refuse streams from a store; default: never
	Network            Network                 // default: gRPC
	Log                *slog.Logger
	Seed               uint64 // seeds the backoff jitter

	// LeasePromise is how long this store's peers refuse to grant votes after a message from their
	// leader. Messages from a store with a shorter promise are marked
	// replica.Message.GrantsNoLease.
	LeasePromise time.Duration

	QueueMessages int // max messages queued per store; default 8192
	QueueBytes    int // max bytes queued per store; default 16 MiB
	FrameBytes    int // max frame size, unless one message needs more; default 1 MiB

	MinBackoff     time.Duration // the delay after the first failure to reach a store; default 20 ms
	MaxBackoff     time.Duration // the delay after many failures; default 1 s
	ConnectTimeout time.Duration // bounds each connection attempt; default 3 s
	HelloTimeout   time.Duration // bounds the wait for the hello on a message stream; default 10 s
	IdleTimeout    time.Duration // an idle stream is closed after this long; default 1 min

	SnapshotBytesPerSecond int           // the combined rate of outbound snapshots; default 100 MiB
	SnapshotSends          int           // concurrent sends, at most half of them to one store; default 4
	SnapshotReceives       int           // concurrent receives, at most half of them from one store; default 4
	SnapshotStallTimeout   time.Duration // the maximum time between chunks; default 30 s
	SnapshotMinBackoff     time.Duration // the delay after a failed snapshot; default 200 ms
	SnapshotMaxBackoff     time.Duration // the delay after many failed snapshots; default 10 s
}

const (
	// maxPeers limits how many stores the transport sends to concurrently, so that incorrect store
	// ids can't exhaust memory.
	maxPeers = 1024
	// maxInbound limits the streams from other stores, including those that haven't sent a hello
	// yet. It allows one message stream and one snapshot stream for each of maxPeers stores.
	maxInbound = 2 * maxPeers
)

// Transport exchanges messages and snapshots with other stores. Create one with New. It is safe for
// concurrent use.
type Transport struct {
	options   Options
	handler   Handler
	network   Network
	log       *slog.Logger
	warnings  *rateLimitedLog
	limiter   *rate.Limiter // limits the bytes per second of all outbound snapshots
	sending   *slots        // for outbound snapshots
	receiving *slots        // for inbound snapshots
	reporter  chan struct{} // wakes reportLoop when the unreachable field is non-empty; capacity 1

	ctx     context.Context // cancelled by Close
	stop    context.CancelCauseFunc
	running sync.WaitGroup // all goroutines and all calls to the gRPC service

	mu               sync.Mutex // guards the fields below, and every store's queue and session
	closed           bool
	peers            map[uint64]*peer            // the sender for each store; a peer here is a store, not a raft peer
	sessions         map[uint64]*session         // the stream from each store
	transfers        map[*transfer]bool          // snapshots in either direction
	snapshotBackoffs map[uint64]*snapshotBackoff // for stores whose last snapshot failed
	cut              map[uint64]bool             // the stores cut off by Cut
	inbound          int                         // streams from other stores, including those with no hello yet
	unreachable      []uint64                    // stores waiting to be reported to Unreachable
	stats            Stats
}

// New starts a transport. Register it to receive from other stores over gRPC.
func New(options Options, handler Handler) *Transport {
	options.setDefaults()
	t := &Transport{
		options:   options,
		handler:   handler,
		network:   options.Network,
		log:       options.Log,
		warnings:  newRateLimitedLog(options.Log),
		limiter:   rate.NewLimiter(rate.Limit(options.SnapshotBytesPerSecond), snapshotBurstBytes),
		sending:   newSlots(options.SnapshotSends),
		receiving: newSlots(options.SnapshotReceives),
		reporter:  make(chan struct{}, 1),

		peers:            map[uint64]*peer{},
		sessions:         map[uint64]*session{},
		transfers:        map[*transfer]bool{},
		snapshotBackoffs: map[uint64]*snapshotBackoff{},
		cut:              map[uint64]bool{},
	}
	t.ctx, t.stop = context.WithCancelCause(context.Background())
	t.running.Go(t.reportLoop)
	t.network.join(t)
	return t
}

func (o *Options) setDefaults() {
	if o.Network == nil {
		o.Network = GRPC()
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.QueueMessages = cmp.Or(o.QueueMessages, 8192)
	o.QueueBytes = cmp.Or(o.QueueBytes, 16<<20)
	o.FrameBytes = cmp.Or(o.FrameBytes, 1<<20)
	o.MinBackoff = cmp.Or(o.MinBackoff, 20*time.Millisecond)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, time.Second)
	o.ConnectTimeout = cmp.Or(o.ConnectTimeout, 3*time.Second)
	o.HelloTimeout = cmp.Or(o.HelloTimeout, 10*time.Second)
	o.IdleTimeout = cmp.Or(o.IdleTimeout, time.Minute)
	o.SnapshotBytesPerSecond = cmp.Or(o.SnapshotBytesPerSecond, 100<<20)
	o.SnapshotSends = cmp.Or(o.SnapshotSends, 4)
	o.SnapshotReceives = cmp.Or(o.SnapshotReceives, 4)
	o.SnapshotStallTimeout = cmp.Or(o.SnapshotStallTimeout, 30*time.Second)
	o.SnapshotMinBackoff = cmp.Or(o.SnapshotMinBackoff, 200*time.Millisecond)
	o.SnapshotMaxBackoff = cmp.Or(o.SnapshotMaxBackoff, 10*time.Second)
}

// Register adds the service for other stores to g, which must use kv/server/codec.
func (t *Transport) Register(g grpc.ServiceRegistrar) { registerService(g, t) }

// Send queues each message for its recipient's store and returns immediately. Messages to the same
// store arrive in order or not at all, and share frames. Lost messages are counted by reason.
// Handler.Unreachable reports losses due to a full queue or a failed connection, unless the store
// is cut off. Send copies the messages but shares the data they point to, which must never change.
func (t *Transport) Send(messages []replica.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		t.stats.Dropped.Closed += uint64(len(messages))
		return
	}
	for i := range messages {
		t.enqueue(&messages[i])
	}
}

// enqueue queues one message, or counts the reason it can't. The caller must hold the lock.
func (t *Transport) enqueue(m *replica.Message) {
	to := m.To.StoreID
	if t.cut[to] {
		t.stats.Dropped.Cut++
		return
	}
	if err := checkSendable(m, t.options.StoreID); err != nil {
		t.stats.Dropped.Invalid++
		t.log.Error("a raft message can't be sent", "to_store", to, "region", m.RegionID, "err", err)
		return
	}
	if sizeOf(m) > maxMessageBytes {
		t.stats.Dropped.TooLarge++
		t.log.Error("a raft message is too large to send", "to_store", to, "region", m.RegionID, "bytes", sizeOf(m))
		return
	}
	p := t.peer(to)
	if p == nil {
		t.stats.Dropped.TooMany++
		return
	}
	if added := p.queue.add(m); !added {
		t.stats.Dropped.Full++
		t.reportDropped(p)
		return
	}
	notify(p.ready)
}

// peer returns the peer for a store, starting it if necessary, or nil if there are too many. The
// caller must hold the lock.
func (t *Transport) peer(store uint64) *peer {
	if p := t.peers[store]; p != nil {
		return p
	}
	if len(t.peers) >= maxPeers {
		return nil
	}
	p := &peer{
		t:     t,
		store: store,
		queue: queue{maxMessages: t.options.QueueMessages, maxBytes: t.options.QueueBytes},
		backoff: backoff{
			min: t.options.MinBackoff, max: t.options.MaxBackoff,
			rand: rand.New(rand.NewPCG(t.options.Seed, store)),
		},
		ready: make(chan struct{}, 1),
		wake:  make(chan struct{}, 1),
	}
	t.peers[store] = p
	t.running.Go(p.run)
	return p
}

// Cut simulates a broken network link to another store: messages in both directions are silently
// dropped, and snapshots are cancelled. It is meant for tests and demos.
func (t *Transport) Cut(store uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cut[store] = true
	if p := t.peers[store]; p != nil {
		t.stats.Dropped.Cut += uint64(p.queue.drop())
		p.cancelStream()
	}
	for transfer := range t.transfers {
		if transfer.store == store {
			transfer.cancelWith(ErrCut)
		}
	}
}

// Heal undoes Cut.
func (t *Transport) Heal(store uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.cut, store)
	delete(t.snapshotBackoffs, store)
	t.wakePeer(store)
}

// wakePeer ends the backoff for a store that appears to be reachable again. The caller must hold
// the lock.
func (t *Transport) wakePeer(store uint64) {
	if p := t.peers[store]; p != nil {
		notify(p.wake)
	}
}

// Responds reports whether a store has sent a response (replica.Message.IsResponse) within the
// given time, on a stream that is still open. Other messages don't count, because a store may be
// able to send even though it receives nothing.
func (t *Transport) Responds(store uint64, within time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.sessions[store]
	return s != nil && time.Since(s.responded) <= within
}

// Stats returns the counters.
func (t *Transport) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.stats
	for _, p := range t.peers {
		s.WaitingMessages += uint64(p.queue.messages)
		s.WaitingBytes += uint64(p.queue.bytes)
	}
	s.OpenStreams = uint64(len(t.sessions))
	return s
}

// count updates the counters.
func (t *Transport) count(change func(*Stats)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.stats)
}

// Close ends all streams and snapshots and drops the queues. When it returns, none of the
// transport's goroutines or Handler calls are still running. Calling Close again has no effect.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.network.leave(t)
	t.stop(ErrClosed)
	t.running.Wait()
	return nil
}

// beginInbound counts a stream from another store until done is called. Errors: ErrClosed,
// errTooMany.
func (t *Transport) beginInbound() (done func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return nil, ErrClosed
	case t.inbound >= maxInbound:
		t.stats.Refused.TooMany++
		return nil, errTooMany
	}
	t.inbound++
	t.running.Add(1)
	return t.endInbound, nil
}

func (t *Transport) endInbound() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.inbound--
	t.running.Done()
}

// joinContext returns a context that is cancelled when ctx is done, the transport closes, or the
// returned function is called. The caller must call that function when finished.
func (t *Transport) joinContext(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(t.ctx, func() { cancel(ErrClosed) })
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

// reportDropped reports a store whose queue is full, at most once per backoff interval. The caller
// must hold the lock.
func (t *Transport) reportDropped(p *peer) {
	if !time.Now().Before(p.nextReport) {
		t.reportUnreachable(p)
	}
}

// reportUnreachable schedules a call to Handler.Unreachable. The caller must hold the lock.
func (t *Transport) reportUnreachable(p *peer) {
	p.nextReport = time.Now().Add(p.backoff.interval())
	if !slices.Contains(t.unreachable, p.store) {
		t.unreachable = append(t.unreachable, p.store)
	}
	notify(t.reporter)
}

// reportLoop calls Handler.Unreachable. It runs in its own goroutine so that neither Send nor a
// peer blocks on the handler.
func (t *Transport) reportLoop() {
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-t.reporter:
		}
		t.mu.Lock()
		lost := t.unreachable
		t.unreachable = nil
		t.mu.Unlock()
		for _, store := range lost {
			t.handler.Unreachable(t.ctx, store)
		}
	}
}

// notify signals on a channel with capacity 1, without blocking.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
