// Transport: its options, its methods, and what all streams share.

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
	// ErrCut means that the other store is cut off by Transport.Cut.
	ErrCut = errors.New("the store is cut off")
)

// Handler receives what other stores send. Its methods are called from many goroutines. The context
// ends with the stream, and when the transport closes; then the method must return.
type Handler interface {
	// Receive gets messages of a store in the order in which they were sent. There is one call at a
	// time for each store. If it blocks, only that store's stream waits. The handler owns the
	// slice.
	Receive(ctx context.Context, from uint64, messages []replica.Message)

	// ReceiveSnapshot reads the chunks of a snapshot and returns nil when all of it is durable.
	// next returns the next chunk, which the handler owns, and io.EOF after the last one. If next
	// fails, or the snapshot is not wanted, ReceiveSnapshot must delete the chunks that it has
	// stored and return an error, whose text goes to the sender.
	ReceiveSnapshot(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error

	// Unreachable reports that messages to a store were lost. For each store, it is called at most
	// once per backoff interval.
	Unreachable(ctx context.Context, store uint64)
}

// Resolver returns the addresses of stores. It is called before each attempt to connect, since an
// address may change.
type Resolver interface {
	// Address returns host:port.
	Address(ctx context.Context, store uint64) (string, error)
}

// Options of a Transport. ClusterID, StoreID and Resolver are required. Zero means the default for
// the others.
type Options struct {
	ClusterID, StoreID uint64
	Resolver           Resolver
	Removed            func(store uint64) bool // reports whether the streams of a store must be refused; default: never
	Network            Network                 // default: gRPC
	Log                *slog.Logger
	Seed               uint64 // seeds the jitter of backoffs

	// LeasePromise is how long this store's peers grant no vote after a message from their leader.
	// The messages from a store with a shorter promise get replica.Message.GrantsNoLease.
	LeasePromise time.Duration

	QueueMessages int // the most messages queued for one store; default 8192
	QueueBytes    int // the most bytes queued for one store; default 16 MiB
	FrameBytes    int // largest frame; default 1 MiB

	MinBackoff     time.Duration // the pause after the first failure to reach a store; default 20 ms
	MaxBackoff     time.Duration // the pause after many failures; default 1 s
	ConnectTimeout time.Duration // bounds one attempt to connect; default 3 s
	HelloTimeout   time.Duration // bounds the wait for the first message of a stream from another store; default 10 s
	IdleTimeout    time.Duration // a stream without messages is closed after this time; default 1 min

	SnapshotBytesPerSecond int           // the rate of all snapshots together; default 100 MiB
	SnapshotSends          int           // concurrent sends, at most half of them to one store; default 4
	SnapshotReceives       int           // concurrent receives, at most half of them from one store; default 4
	SnapshotStallTimeout   time.Duration // the longest time between two chunks; default 30 s
	SnapshotMinBackoff     time.Duration // the pause after a store has refused a snapshot; default 200 ms
	SnapshotMaxBackoff     time.Duration // the pause after it has refused many snapshots; default 10 s
}

const (
	// maxPeers bounds the stores to which the transport sends at once, so that wrong store ids
	// can't exhaust the memory.
	maxPeers = 1024
	// maxInbound bounds the streams from other stores, even before their hello: one for
	// messages and one for a snapshot for each of maxPeers stores.
	maxInbound = 2 * maxPeers
)

// Transport exchanges messages and snapshots with other stores. Make it with New. It is safe for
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
	reporter  chan struct{} // wakes reportLoop when the field unreachable has stores; capacity 1

	ctx     context.Context // ends with Close
	stop    context.CancelCauseFunc
	running sync.WaitGroup // all goroutines, and all calls of the gRPC service

	mu               sync.Mutex // guards all below, and the queues and sessions of all stores
	closed           bool
	peers            map[uint64]*peer            // the sender to each store; a peer here is a store, not a raft peer
	sessions         map[uint64]*session         // the stream from each store
	transfers        map[*transfer]bool          // snapshots in either direction
	snapshotBackoffs map[uint64]*snapshotBackoff // for stores that refused their last snapshot
	cut              map[uint64]bool             // the stores that Cut has cut off
	inbound          int                         // streams from other stores, even before their hello
	unreachable      []uint64                    // stores for the next calls of Unreachable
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

// Send queues messages, each for the store of its receiver, and returns at once. Messages to one
// store arrive in order or not at all, and share frames. Lost messages are counted by reason and
// reported by Handler.Unreachable, except for messages to a store that is cut off. Send copies the
// messages, but shares what they point to, which must never change.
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

// enqueue queues one message, or counts why it can't. The caller holds the lock.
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

// peer returns the peer of a store, which it starts if necessary, or nil if there are too many. The
// caller holds the lock.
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

// Cut simulates a broken network link to another store: messages in both directions are dropped
// silently, and snapshots are cancelled. For tests and demonstrations.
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

// wakePeer ends the backoff of a store that seems to be reachable again. The caller holds the lock.
func (t *Transport) wakePeer(store uint64) {
	if p := t.peers[store]; p != nil {
		notify(p.wake)
	}
}

// Responds reports whether a store has responded to an append or a heartbeat within the given time,
// on a stream that is still open. Other messages don't count, because a store may be able to send
// although it receives nothing.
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

// Close ends all streams and snapshots and drops the queues. When it returns, no goroutine of the
// transport and no call of the Handler is left. Calling Close again has no effect.
func (t *Transport) Close() error {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.network.leave(t)
	t.stop(ErrClosed)
	t.running.Wait()
	return nil
}

// beginInbound counts a stream of another store until done is called. Errors: ErrClosed,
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

// joinContext returns a context that ends when ctx ends, when the transport closes, or when the
// returned function is called. The caller must call that function at the end.
func (t *Transport) joinContext(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(t.ctx, func() { cancel(ErrClosed) })
	return ctx, func(cause error) {
		stop()
		cancel(cause)
	}
}

// reportDropped reports a store whose queue is full, at most once per backoff. The caller holds the
// lock.
func (t *Transport) reportDropped(p *peer) {
	if !time.Now().Before(p.nextReport) {
		t.reportUnreachable(p)
	}
}

// reportUnreachable schedules a call of Handler.Unreachable. The caller holds the lock.
func (t *Transport) reportUnreachable(p *peer) {
	p.nextReport = time.Now().Add(p.backoff.interval())
	if !slices.Contains(t.unreachable, p.store) {
		t.unreachable = append(t.unreachable, p.store)
	}
	notify(t.reporter)
}

// reportLoop calls Handler.Unreachable. It has its own goroutine, so that neither Send nor a peer
// waits for the handler.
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
