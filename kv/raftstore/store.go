// RaftStore: starting, receiving from other stores, and stopping.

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
	// Send sends each of a turn's messages to its recipient's store without blocking. The network
	// may drop them. Send must not retain the slice or a pointer into it, because the store reuses
	// it.
	Send(messages []replica.Message)
	// SendSnapshot returns nil once the other store has the whole snapshot. It does not close
	// source.
	SendSnapshot(ctx context.Context, to uint64, source transport.Source) error
}

// Options configures a RaftStore. The caller closes Log, Data, Snapshots and the transport after
// closing the store.
type Options struct {
	ClusterID, StoreID uint64

	Log       raftlog.Log
	Data      engine.Engine    // doesn't need its own log; see open.Options.Unlogged
	Snapshots snapshot.Storage // for snapshots from other stores
	// Connect returns the transport for s. The transport must use s as its transport.Handler.
	Connect func(s *RaftStore) Transport

	TickInterval time.Duration // 0: 100 ms
	Raft         raft.Config   // HeartbeatTicks defaults to defaultHeartbeatTicks if 0
	Limits       replica.Limits
	// HibernateTicks is the number of ticks without a request before a region hibernates; 0 means
	// never. See store.Config.
	HibernateTicks int
	// MaxTurnEvents limits the requests and messages that one turn takes, so that the benefit of
	// batching can be measured; 0 means no limit.
	MaxTurnEvents int
	// AsyncApply applies client writes in a background goroutine. See store.Config.
	AsyncApply bool
	// SyncLog enables asynchronous log writes if it is not nil. It must make all completed writes
	// to Log durable. It is called from another goroutine while the loop reads and writes Log.
	SyncLog func() error

	RequestBytes int // limit on queued requests; 0 means 64 MiB
	MessageBytes int // limit on queued messages from other stores; 0 means 64 MiB

	Seed    uint64               // seeds the election timeouts; 0 means random
	Clock   func() time.Duration // monotonic; nil means a clock that keeps running while the machine sleeps
	Logger  *slog.Logger         // nil disables logging
	Metrics *Metrics             // may be nil
	Failed  func(error)          // called once if a disk fails; must not block; may be nil

	FailPoints *failpoint.Set // holds the fail points in failpoints.go; may be nil
}

const (
	defaultQueueBytes = 64 << 20
	// defaultHeartbeatTicks is one fifth of the minimum election timeout, as in TiKV. Each region
	// costs its stores four messages per heartbeat, even without requests. A leader keeps its
	// leadership even if three consecutive heartbeats are lost.
	defaultHeartbeatTicks = 2
	// transferTimeout limits how long Close waits for other stores to take over as leaders.
	transferTimeout = 500 * time.Millisecond
	// outcomeTimeout limits how long Close then waits for the outcomes of in-flight proposals.
	outcomeTimeout = time.Second
	// allProposals is the size of RaftStore.proposals. It isn't a limit; the queue enforces the
	// limit.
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
	proposals  *semaphore.Weighted // each in-flight proposal holds one unit; Close acquires them all
	views      *views
	background *background
	checksums  sync.Map               // region id -> its latest *checksumJob
	waits      [numWaits]atomic.Int64 // see beginWait
	lastSync   atomic.Int64           // see TakeSyncTime
	nextID     atomic.Uint64          // generates request ids
	started    chan struct{}          // see Started
	stopped    chan struct{}          // closed when the loop has exited
	closing    sync.Once
}

// Open opens the replicas on disk and starts the store. Any error is a single line that says what
// is wrong.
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

// Started returns a channel that is closed after the loop's first turn. Each peer starts replaying
// its log in that turn, so it takes a long time if there are many regions.
func (s *RaftStore) Started() <-chan struct{} { return s.started }

// now returns the time since Open.
func (s *RaftStore) now() time.Duration { return s.opts.Clock() - s.opened }

// Receive implements transport.Handler. It blocks while the queue is full.
func (s *RaftStore) Receive(ctx context.Context, _ uint64, messages []replica.Message) {
	s.metrics.received.Add(float64(len(messages)))
	events := make([]queued, len(messages))
	for i := range messages {
		events[i] = queued{event: store.Receive{Message: &messages[i]}, kind: message}
		for _, entry := range messages[i].Raft.Entries {
			events[i].bytes += len(entry.Data)
		}
	}
	_ = s.queue.addWaiting(ctx, events...) // on error the messages are dropped, and Raft resends them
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

// report queues an event that is not a request. A stopped store ignores it.
func (s *RaftStore) report(e store.Event) { _ = s.queue.add(queued{event: e}) }

// Views returns a copy of each region's latest view, ordered by region id. The caller must not
// modify anything the views point to.
func (s *RaftStore) Views() []replica.View { return s.views.copies() }

// EachView yields the same views as Views without copying them, for callers that run frequently.
// The caller must not modify them.
func (s *RaftStore) EachView(yield func(*replica.View) bool) { s.views.all(yield) }

// Stats returns the state machine's counters. They may be up to statsInterval old.
func (s *RaftStore) Stats() store.Stats {
	if stats := s.metrics.core.Load(); stats != nil {
		return *stats
	}
	return store.Stats{}
}

// View returns a region's latest view, or nil. The caller must not modify it.
func (s *RaftStore) View(regionID uint64) *replica.View { return s.views.of(regionID) }

// Changed returns a channel that is closed on a change to the list of regions, or to a region's
// leader, epoch, or number of learners, pending peers or down peers.
func (s *RaftStore) Changed() <-chan struct{} { return *s.views.changed.Load() }

// Close transfers leadership of this store's regions to other stores, if they accept promptly, and
// waits briefly for the outcomes of its proposals. It then answers all remaining requests and
// returns once everything has stopped.
func (s *RaftStore) Close() {
	s.closing.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
		s.transferLeaders(ctx)
		cancel()

		// A leader may step down before its last entries are committed, and then learns their
		// outcome from the next leader. If it stopped now, it would have to answer "undetermined".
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

// transferLeaders transfers leadership of every region this store leads and waits until other
// stores have taken over or ctx is done. It doesn't wait for a region that has no other voter or
// that refuses the transfer.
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

// successor returns another voter in a region that this store leads, or false if there is none. It
// prefers one that is neither down nor pending, because only such a voter takes over quickly.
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
