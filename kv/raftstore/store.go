// RaftStore: how it starts, receives from other stores, and stops.

package raftstore

import (
	"context"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"tinykv/internal/sys/clock"
	"tinykv/internal/sys/failpoint"
	"tinykv/kv/engine"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Transport sends to other stores.
type Transport interface {
	// Send sends the messages of a turn, each to the store of its receiver, without waiting. The
	// network may lose them. Send must not keep the slice or a pointer into it: the store reuses
	// it.
	Send(messages []replica.Message)
	// SendSnapshot returns nil when the other store has the whole snapshot. It does not close
	// source.
	SendSnapshot(ctx context.Context, to uint64, source transport.Source) error
}

// Options of a RaftStore. The caller closes Log, Data, Snapshots and the transport after the store.
type Options struct {
	ClusterID, StoreID uint64

	Log       raftlog.Log
	Data      engine.Engine    // needs no log of its own: see open.Options.Unlogged
	Snapshots snapshot.Storage // for snapshots from other stores
	// Connect returns the transport for s. The transport must use s as its transport.Handler.
	Connect func(s *RaftStore) Transport

	TickInterval time.Duration // 0: 100 ms
	Raft         raft.Config   // if HeartbeatTicks is 0, it is defaultHeartbeatTicks
	Limits       replica.Limits
	// HibernateTicks is the number of ticks without a request after which a region hibernates; 0:
	// never. See store.Config.
	HibernateTicks int
	// OneEventPerTurn turns batching off, so that its benefit can be measured.
	OneEventPerTurn bool
	// AsyncApply applies the writes of clients in a background goroutine. See store.Config.
	AsyncApply bool
	// SyncLog turns asynchronous log writes on, unless it is nil. It must make all finished writes
	// to Log durable. Another goroutine calls it while the loop reads and writes Log.
	SyncLog func() error

	RequestBytes int // limit of the queued requests; 0: 64 MiB
	MessageBytes int // limit of the queued messages from other stores; 0: 64 MiB

	Seed    uint64               // seeds the election timeouts; 0: random
	Clock   func() time.Duration // monotonic; nil: a clock that also runs while the machine sleeps
	Logger  *slog.Logger         // nil: no log
	Metrics *Metrics             // nil: none
	Failed  func(error)          // is called once if a disk fails; it must not wait; nil: none

	FailPoints *failpoint.Set // has the fail points of failpoints.go; nil: none
}

const (
	defaultQueueBytes = 64 << 20
	// defaultHeartbeatTicks is a fifth of the shortest election timeout, as in TiKV. Each region
	// costs its stores four messages per heartbeat, even without requests. A leader keeps its
	// leadership even if three heartbeats in a row are lost.
	defaultHeartbeatTicks = 2
	// transferTimeout bounds how long Close waits for other stores to take over its leaderships.
	transferTimeout = 500 * time.Millisecond
	// outcomeTimeout bounds how long Close then waits for the outcomes of the proposals in flight.
	outcomeTimeout = time.Second
	// allProposals is the size of RaftStore.proposals. It is no limit: the queue has that.
	allProposals = math.MaxInt64
)

func (o Options) withDefaults() Options {
	if o.TickInterval == 0 {
		o.TickInterval = 100 * time.Millisecond
	}
	if o.Raft.HeartbeatTicks == 0 {
		o.Raft.HeartbeatTicks = defaultHeartbeatTicks
	}
	if o.RequestBytes == 0 {
		o.RequestBytes = defaultQueueBytes
	}
	if o.MessageBytes == 0 {
		o.MessageBytes = defaultQueueBytes
	}
	if o.Seed == 0 {
		o.Seed = rand.Uint64()
	}
	if o.Clock == nil {
		o.Clock = clock.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Metrics == nil {
		o.Metrics = NewMetrics()
	}
	if o.Failed == nil {
		o.Failed = func(error) {}
	}
	if o.FailPoints != nil {
		o.Data = dataWithFailPoint{o.Data, o.FailPoints}
	}
	return o
}

// RaftStore is a store whose regions are replicated by Raft. It is safe for concurrent use.
type RaftStore struct {
	opts      Options
	transport Transport
	opened    time.Duration // the value of opts.Clock at Open
	metrics   *Metrics
	log       *slog.Logger

	queue      *queue
	proposals  *semaphore.Weighted // each proposal in flight holds one unit, and Close takes all
	views      *views
	background *background
	checksums  sync.Map               // region id -> its last *checksumJob
	waits      [numWaits]atomic.Int64 // see beginWait
	lastSync   atomic.Int64           // see TakeSyncTime
	nextID     atomic.Uint64          // numbers the requests
	started    chan struct{}          // see Started
	stopped    chan struct{}          // is closed when the loop has ended
	closing    sync.Once
}

// Open opens the replicas that are on disk, and starts the store. An error is one line that says
// what to do.
func Open(o Options) (*RaftStore, error) {
	o = o.withDefaults()
	c, err := store.Open(store.Config{
		ClusterID:      o.ClusterID,
		StoreID:        o.StoreID,
		Log:            o.Log,
		Data:           o.Data,
		Rand:           rand.New(rand.NewPCG(o.Seed, o.StoreID)),
		TickInterval:   o.TickInterval,
		Raft:           o.Raft,
		Limits:         o.Limits,
		HibernateTicks: o.HibernateTicks,
		AsyncApply:     o.AsyncApply,
		AsyncLogWrites: o.SyncLog != nil,
	})
	if err != nil {
		return nil, err
	}
	if err := removeUnused(o.Snapshots, c.SnapshotFiles()); err != nil {
		return nil, err
	}
	s := newRaftStore(o)
	s.transport = o.Connect(s)
	go newLoop(s, c).run()
	return s, nil
}

func newRaftStore(o Options) *RaftStore {
	s := &RaftStore{
		opts:       o,
		opened:     o.Clock(),
		metrics:    o.Metrics,
		log:        o.Logger,
		queue:      newQueue(o.RequestBytes, o.MessageBytes),
		proposals:  semaphore.NewWeighted(allProposals),
		views:      newViews(),
		background: newBackground(),
		started:    make(chan struct{}),
		stopped:    make(chan struct{}),
	}
	s.metrics.store.Store(s)
	return s
}

// Started returns a channel that is closed after the loop's first turn. In that turn each peer
// begins to replay its log, so with many regions it is long.
func (s *RaftStore) Started() <-chan struct{} { return s.started }

// now returns the time since Open.
func (s *RaftStore) now() time.Duration { return s.opts.Clock() - s.opened }

// Receive implements transport.Handler. It waits while the queue is full.
func (s *RaftStore) Receive(ctx context.Context, _ uint64, messages []replica.Message) {
	s.metrics.received.Add(float64(len(messages)))
	events := make([]queued, len(messages))
	for i := range messages {
		events[i] = queued{event: store.Receive{Message: &messages[i]}, kind: message}
		for _, entry := range messages[i].Raft.Entries {
			events[i].bytes += len(entry.Data)
		}
	}
	_ = s.queue.addWaiting(ctx, events...) // an error drops the messages, and Raft sends them again
}

// ReceiveSnapshot implements transport.Handler.
func (s *RaftStore) ReceiveSnapshot(_ context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
	header, file, err := s.saveSnapshot(next)
	if err != nil {
		s.log.Warn("cannot receive a snapshot", "from_store", from, "err", err)
		return err
	}
	s.metrics.snapshots.WithLabelValues("received").Inc()
	s.report(store.SnapshotReceived{Header: header, File: file})
	return nil
}

// Unreachable implements transport.Handler.
func (s *RaftStore) Unreachable(_ context.Context, storeID uint64) {
	s.report(store.Unreachable{StoreID: storeID})
}

// report queues an event that is not a request. A store that has stopped ignores it.
func (s *RaftStore) report(e store.Event) { _ = s.queue.add(queued{event: e}) }

// Views returns a copy of the newest view of each region, in the order of the region ids. The
// caller must not change what the views point to.
func (s *RaftStore) Views() []replica.View { return s.views.copies() }

// EachView yields the same views as Views without copying them, for callers that run often. The
// caller must not change them.
func (s *RaftStore) EachView(yield func(*replica.View) bool) { s.views.all(yield) }

// Stats returns the counters of the state machine. They are up to statsInterval old.
func (s *RaftStore) Stats() store.Stats {
	if stats := s.metrics.core.Load(); stats != nil {
		return *stats
	}
	return store.Stats{}
}

// View returns the newest view of one region, or nil. The caller must not change it.
func (s *RaftStore) View(regionID uint64) *replica.View { return s.views.of(regionID) }

// Changed returns a channel that is closed when the list of regions changes, or a region's leader,
// epoch, or number of learners, pending peers or down peers.
func (s *RaftStore) Changed() <-chan struct{} { return *s.views.changed.Load() }

// Close transfers the leaderships of this store to other stores, if they accept them soon, and
// waits briefly for the outcomes of its proposals. Then it answers all requests that are left, and
// returns when everything has stopped.
func (s *RaftStore) Close() {
	s.closing.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
		s.transferLeaders(ctx)
		cancel()

		// A leader may step down before its last entries are committed. It learns their outcome
		// from the next leader. If it stopped now, it would have to answer "undetermined".
		ctx, cancel = context.WithTimeout(context.Background(), outcomeTimeout)
		defer cancel()
		if err := s.proposals.Acquire(ctx, allProposals); err != nil {
			s.log.Warn("stopping with proposals whose outcome is unknown", "waited", outcomeTimeout)
		} else {
			defer s.proposals.Release(allProposals)
		}

		s.report(store.Stop{})
		<-s.stopped
		s.background.stop()
	})
}

// transferLeaders transfers all leaderships, and waits until the other stores have them or ctx
// ends. It doesn't wait for a region that has no other voter, or that refuses the transfer.
func (s *RaftStore) transferLeaders(ctx context.Context) {
	for {
		changed := s.Changed()
		transferring := false
		for v := range s.EachView {
			to, ok := successor(*v)
			if !ok {
				continue
			}
			if err := s.TransferLeader(ctx, v.Region.ID, to.ID); err == nil {
				transferring = true
			}
		}
		if !transferring {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		case <-s.stopped:
			return
		}
	}
}

// successor returns another voter of a region that this store leads; false if there is none. It
// prefers a voter that is neither down nor pending, because only such a voter takes over quickly.
func successor(v replica.View) (next region.Peer, found bool) {
	if !v.Leads() {
		return region.Peer{}, false
	}
	for _, p := range v.Region.Peers {
		if p == v.Peer || v.Role(p.ID) == replica.Learner {
			continue
		}
		if !slices.Contains(v.Down, p.ID) && !slices.Contains(v.Pending, p.ID) {
			return p, true
		}
		next, found = p, true
	}
	return next, found
}
