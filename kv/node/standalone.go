// A standalone store: one engine and an in-process scheduler.

package node

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
	"tinykv/kv/node/standalone"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
	"tinykv/scheduler/balance"
	"tinykv/scheduler/client"
	scheduler "tinykv/scheduler/node"
)

// restoreAdvice says what to do about a standalone store that has lost its data or its scheduler's.
const restoreAdvice = "start a store with an empty --data-dir, and load a backup with tinykv restore"

// standaloneStore adapts standalone.Storage to the storage interface.
type standaloneStore struct {
	*standalone.Storage
	data engine.Engine
	view replica.View
}

// openStandalone opens the engine, starts the scheduler on lis, and creates a cluster containing
// only this store.
func (n *Node) openStandalone(ctx context.Context, lis net.Listener) (storage, error) {
	// Check both directories before the engine or the scheduler writes anything.
	if err := n.checkSchedulerData(); err != nil {
		return nil, err
	}
	if err := n.checkDataPresent(restoreAdvice, n.dir.Engine()); err != nil {
		return nil, err
	}
	db, err := n.openEngine(n.dir.Engine(), open.Options{})
	if err != nil {
		return nil, err
	}
	if err := n.startScheduler(ctx, lis); err != nil {
		return nil, err
	}
	if n.registration, err = n.newRegistration(standaloneKind, db); err != nil {
		return nil, err
	}
	created, err := n.registration.join(ctx)
	if err != nil {
		return nil, err
	}
	if !created {
		return nil, errors.New(
			"another store has joined this standalone store's scheduler: start a scheduler for the cluster (tinykv " +
				"scheduler), and start this store with a different --data-dir")
	}

	first := n.registration.firstRegion()
	metrics := newWriteMetrics()
	n.registry.MustRegister(metrics.collectors()...)
	n.registry.MustRegister(diskMetrics{
		system:  n.cfg.system,
		dir:     n.dir.Engine(),
		engines: map[string]engine.Engine{"kv": db},
	})
	watched := &watchedEngine{Engine: db}
	s := standalone.New(watched, standalone.Options{
		ClusterID: n.ClusterID(),
		Peer:      first.Peers[0],
		Region:    first,
		Wrote:     metrics.wrote,
	})
	// There is no Raft here. A fixed view shows the only peer as the leader.
	view := replica.View{Region: first, Peer: first.Peers[0], Leader: first.Peers[0], Term: 1, State: raft.StateLeader}
	store := &standaloneStore{Storage: s, data: db, view: view}
	n.goUntilClosed(func(ctx context.Context) {
		ignoreResize := func(*replica.View, bool) {} // a standalone store records no sizes
		n.reclaimSpace(ctx, watched, store.Views, ignoreResize)
	})
	return store, nil
}

// startScheduler starts the scheduler in this process.
func (n *Node) startScheduler(ctx context.Context, lis net.Listener) error {
	s, err := scheduler.Start(ctx, scheduler.Config{
		Listener:            lis,
		DataDir:             n.dir.Scheduler(),
		AdvertiseClientURLs: []url.URL{{Scheme: n.cfg.TLS.Scheme(), Host: n.SchedulerAddr()}},
		Advice:              restoreAdvice,
		TLS:                 n.cfg.TLS,
		API:                 n.cfg.API,
		Logger:              n.cfg.Logger,
		AllowedHosts:        n.cfg.hosts(n.cfg.SchedulerAddr),
		Balance:             balance.Options{Replicas: 1},
	})
	if err != nil {
		return err
	}
	n.onClose(s.Close)
	n.goUntilClosed(func(ctx context.Context) {
		select {
		case err := <-s.Err():
			n.fail(err)
		case <-ctx.Done():
		}
	})
	return nil
}

// checkSchedulerData returns an error if the store has run before but its scheduler's directory is
// empty.
func (n *Node) checkSchedulerData() error {
	hasData, err := scheduler.CheckDir(n.dir.Scheduler())
	if err != nil {
		return err
	}
	if !hasData && n.dir.Identity().Joined() {
		return lostData(n.dir.Scheduler(), restoreAdvice)
	}
	return nil
}

// execute implements storage. It does nothing: with one store, the scheduler has no peer or leader
// to move.
func (*standaloneStore) execute(context.Context, client.Order) error { return nil }

// Views implements storage: there is one region, and it never changes.
func (s *standaloneStore) Views() []replica.View { return []replica.View{s.view} }

// EachView implements storage.
func (s *standaloneStore) EachView(yield func(*replica.View) bool) { yield(&s.view) }

// TakeChanges implements storage.
func (*standaloneStore) TakeChanges() []uint64 { return nil }

// LeadsFirstRegion implements storage.
func (*standaloneStore) LeadsFirstRegion() bool { return true }

// View implements storage.
func (s *standaloneStore) View(uint64) *replica.View { return &s.view }

// Waits implements storage. Only the probes monitor a standalone store.
func (*standaloneStore) Waits() (log, other time.Duration) { return 0, 0 }

// TakeSyncTime implements storage.
func (*standaloneStore) TakeSyncTime() time.Duration { return 0 }

// Changed implements storage. Nothing ever changes, and a nil channel is never ready.
func (*standaloneStore) Changed() <-chan struct{} { return nil }

func (s *standaloneStore) regionSize(r region.Region) (regionSize, error) {
	return estimateSize(s.data, r.Range)
}

// regionFlow implements storage. The region can neither split nor move, so its flow is not
// measured.
func (*standaloneStore) regionFlow(*replica.View) client.Flow { return client.Flow{} }

func (*standaloneStore) register(*grpc.Server, *http.ServeMux) {}

func (*standaloneStore) stop() error { return nil }

// writeMetrics counts a standalone store's writes.
type writeMetrics struct {
	bytes    prometheus.Counter
	duration prometheus.Histogram
}

func newWriteMetrics() *writeMetrics {
	return &writeMetrics{
		bytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tinykv_engine_written_bytes_total",
			Help: "Bytes in batches written to the engine.",
		}),
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "tinykv_engine_write_duration_seconds",
			Help:    "Duration of an engine write, including its sync.",
			Buckets: prometheus.ExponentialBuckets(20e-6, 2, 18), // 20 microseconds to 2.6 seconds
		}),
	}
}

func (m *writeMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.bytes, m.duration}
}

func (m *writeMetrics) wrote(bytes int, took time.Duration) {
	m.bytes.Add(float64(bytes))
	m.duration.Observe(took.Seconds())
}
