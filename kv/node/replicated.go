// A store in a cluster: a raft log, its replicas' data, and a transport to the other stores.

package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"tinykv/internal/sys/atomicfile"
	"tinykv/internal/sys/delay"
	"tinykv/internal/sys/failpoint"
	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/node/logview"
	"tinykv/kv/raftstore"
	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/raftlog/segment"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/region"
)

// ReplaceAdvice says what to do about a store that has lost data. Such a store must not restart
// under the same id, whether empty or from an old copy: it would have forgotten its votes and
// entries it had acknowledged.
const ReplaceAdvice = "the other replicas have its data: drain this store (tinykv shell drain ID), and start a " +
	"new store with an empty --data-dir; see doc/operations/troubleshooting.md"

// replicatedStore implements storage for a store in a cluster, using a raftstore.RaftStore and its
// transport.
type replicatedStore struct {
	*raftstore.RaftStore
	transport    *transport.Transport
	registration *registration
	tickInterval time.Duration
	sizes        *regionSizes
	windows      atomic.Pointer[windows] // per-region flows: see region_flow.go
	failPoints   *failpoint.Set          // nil without Config.Faults
}

// openReplicated opens the disks, joins the cluster, and starts the replicas. If the store is
// stopped for recovery, openReplicated waits in awaitRecovery and returns its error.
func (n *Node) openReplicated(ctx context.Context, p ports) (storage, error) {
	if err := n.checkDataPresent(ReplaceAdvice, n.dir.Raft(), n.dir.Engine()); err != nil {
		return nil, err
	}
	tuning, _ := n.cfg.tuning() // Start has called Config.check, which returns this error

	// Open the disks. After a crash, the store reapplies the raft log, so the engine doesn't need
	// its own write-ahead log.
	data, err := n.openEngine(n.dir.Engine(), open.Options{
		Unlogged:       true,
		WriteBuffer:    tuning.FullBatchBytes != 1, // the buffer would batch the writes again
		SeparateValues: !tuning.ValuesInTables,
		Advice:         ReplaceAdvice,
	})
	if err != nil {
		return nil, err
	}
	disks := diskMetrics{system: n.cfg.system, dir: n.dir.Engine(), engines: map[string]engine.Engine{"kv": data}}
	log, syncLog, err := n.openLog(&disks) // after the data engine, whose lock also works over NFS
	if err != nil {
		return nil, err
	}
	snapshots, err := snapshot.OpenDirectory(n.cfg.system.fs, n.dir.Snapshots())
	if err != nil {
		return nil, err
	}
	if err := n.updateLeasePromise(ctx); err != nil {
		return nil, err
	}

	// Join the cluster. The store that created the cluster also creates the first region.
	if n.registration, err = n.newRegistration(replicatedKind, data); err != nil {
		return nil, err
	}
	created, err := n.registration.join(ctx)
	if err != nil {
		return nil, err
	}
	if created {
		if err := store.Bootstrap(log, data, n.registration.firstRegion(), n.StoreID()); err != nil {
			return nil, err
		}
	}

	// Any recovery in progress must finish before the replicas run.
	opened := raftstore.Options{
		ClusterID: n.ClusterID(),
		StoreID:   n.StoreID(),
		Log:       log,
		Data:      data,
		Snapshots: snapshots,
	}
	if err := n.awaitRecovery(ctx, opened, p); err != nil {
		return nil, err
	}
	n.measureSpace() // before the first snapshot can arrive

	// Start the replicas and the transport.
	s := &replicatedStore{registration: n.registration, tickInterval: n.cfg.TickInterval}
	if n.cfg.Faults {
		s.failPoints = failpoint.NewSet(FailPoints, n.cfg.Logger, n.cfg.system.crash)
	}
	if !tuning.AsyncLogWrites {
		syncLog = nil // the store's loop then syncs the log itself
	}
	metrics := raftstore.NewMetrics()
	watched := &watchedEngine{Engine: data}
	s.RaftStore, err = raftstore.Open(raftstore.Options{
		ClusterID:      n.ClusterID(),
		StoreID:        n.StoreID(),
		Log:            log,
		Data:           watched,
		Snapshots:      snapshots,
		TickInterval:   n.cfg.TickInterval,
		Raft:           tuning.Raft,
		MaxTurnEvents:  tuning.MaxTurnEvents,
		Limits:         replica.Limits{CompactEntries: n.cfg.LogEntries, FullBatchBytes: tuning.FullBatchBytes},
		HibernateTicks: tuning.HibernateTicks,
		AsyncApply:     tuning.AsyncApply,
		SyncLog:        syncLog,
		Clock:          n.cfg.system.clock,
		FailPoints:     s.failPoints,
		Logger:         n.cfg.Logger,
		Metrics:        metrics,
		Failed:         func(err error) { n.fail(fmt.Errorf("the disk has failed: %w", err)) },
		Connect: func(r *raftstore.RaftStore) raftstore.Transport {
			s.transport = transport.New(transport.Options{
				ClusterID:    n.ClusterID(),
				StoreID:      n.StoreID(),
				Resolver:     n.registration,
				Log:          n.cfg.Logger,
				FrameBytes:   tuning.FrameBytes,
				LeasePromise: n.cfg.leasePromise(),
				Removed:      n.registration.isRemoved,
				Network:      transport.GRPC(n.cfg.transportOptions()...),
			}, diskSpaceGuard{Handler: r, node: n})
			return s.transport
		},
	})
	if err != nil {
		return nil, adviseReplace(err)
	}

	// Don't serve until after the first turn. Otherwise a client would think this store is hung and
	// abandon its write as undetermined. If the disk really is hung, the store must continue and
	// report it.
	select {
	case <-s.Started():
	case <-time.After(stuckAfter):
	case <-ctx.Done():
	}

	s.windows.Store(&windows{})
	s.sizes = &regionSizes{traffic: s.Traffic, data: data, regions: map[uint64]measuredSize{}}
	n.registry.MustRegister(metrics, transportMetrics{s.transport}, disks)
	n.addCheck(s.checkBacklog)
	n.startRegionTasks(s, watched)
	return s, nil
}

// startRegionTasks starts the loops that maintain the store's regions. They run until Close.
func (n *Node) startRegionTasks(s *replicatedStore, data *watchedEngine) {
	limits := n.cfg.splitLimits()
	n.goUntilClosed(s.removeForgottenPeers)
	n.goUntilClosed(func(ctx context.Context) { n.reportRoomForLogs(ctx, s) })
	n.goUntilClosed(func(ctx context.Context) {
		resized := func(v *replica.View, compacted bool) { s.measureAgain(ctx, v, compacted, limits) }
		n.reclaimSpace(ctx, data, s.Views, resized)
	})
	n.goUntilClosed(func(ctx context.Context) { s.splitLargeRegions(ctx, limits) })
	n.goUntilClosed(func(ctx context.Context) {
		s.watchFlows(ctx, windowTicks*n.cfg.TickInterval, n.cfg.RegionSplitQPS)
	})
	n.goUntilClosed(func(ctx context.Context) { n.logLeaders(ctx, s.RaftStore) })
}

// openLog opens the raft log and adds its files to the metrics. It also returns a function that
// syncs the log from any goroutine.
func (n *Node) openLog(disks *diskMetrics) (raftlog.Log, func() error, error) {
	dir := n.dir.Raft()
	options := open.Options{
		FS:         delay.FS(n.cfg.system.fs, n.cfg.SyncDelay),
		ShortLived: true,
		Advice:     ReplaceAdvice,
	}
	if !n.dir.Identity().LogInEngine {
		log, err := segment.Open(dir, segment.Options{FS: pebble.FileSystem(dir, n.cfg.engineOptions(options))})
		if err != nil {
			return nil, nil, adviseReplace(err)
		}
		n.onClose(func(context.Context) error { return log.Close() })
		disks.segments = log
		return log, log.Sync, nil
	}

	// With --without segmented-log, a second engine holds the log.
	e, err := n.openEngine(dir, options)
	if err != nil {
		return nil, nil, err
	}
	log, err := raftlog.Open(e, raftlog.Options{})
	if err != nil {
		return nil, nil, adviseReplace(fmt.Errorf("%s: %w", dir, err))
	}
	disks.engines["raft"] = e
	syncLog := func() error { return e.Write(new(engine.Batch), engine.Synced) }
	return log, syncLog, nil
}

// checkDataPresent returns an error if the store previously joined a cluster and has since lost
// one of the given directories. advice says what to do if the data is really gone.
func (n *Node) checkDataPresent(advice string, parts ...string) error {
	if !n.dir.Identity().Joined() {
		return nil
	}
	for _, part := range parts {
		files, err := atomicfile.List(n.cfg.system.fs, part)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot read the store's data: %w; %s", err, atomicfile.RepairAdvice)
		}
		if len(files) == 0 {
			return lostData(part, advice)
		}
	}
	return nil
}

// lostData returns the error for a directory that should hold data but is missing or empty.
func lostData(dir, advice string) error {
	return fmt.Errorf("the store's data is missing: %s is empty or doesn't exist; if it is on another disk, "+
		"mount that disk; otherwise, %s", dir, advice)
}

// adviseReplace appends ReplaceAdvice to an error about a corrupt log or corrupt data. Errors from
// opening an engine don't need this function: they get the advice from open.Options.Advice.
func adviseReplace(err error) error {
	for _, damage := range []error{raftlog.ErrCorrupt, store.ErrCorrupt, replica.ErrCorrupt, engine.ErrCorrupt} {
		if errors.Is(err, damage) {
			return fmt.Errorf("%w; %s", err, ReplaceAdvice)
		}
	}
	return err
}

func (s *replicatedStore) regionSize(r region.Region) (regionSize, error) { return s.sizes.of(r) }

func (s *replicatedStore) register(g *grpc.Server, page *http.ServeMux) {
	s.transport.Register(g)
	logview.Register(g, s.RaftStore) // a log holds users' data, so the status port must not serve it
	s.registerDiagnostics(page)
}

// stop implements storage. RaftStore.Close sends messages to hand over leadership, so the transport
// closes last.
func (s *replicatedStore) stop() error {
	s.failPoints.Clear() // a paused loop would be unable to stop
	s.RaftStore.Close()
	return s.transport.Close()
}

const (
	// maxLeadersLogged limits the leader changes logged per round, and logInterval is the minimum
	// time between rounds: after a restart, thousands of regions may elect leaders.
	maxLeadersLogged = 10
	logInterval      = time.Second
)

// logLeaders logs changes in region leadership.
func (n *Node) logLeaders(ctx context.Context, s *raftstore.RaftStore) {
	leaders := map[uint64]uint64{} // region -> store
	for {
		wake := s.Changed() // before EachView, so that no later change is missed
		changes := 0
		for v := range s.EachView {
			if old, known := leaders[v.Region.ID]; known && old == v.Leader.StoreID {
				continue
			}
			leaders[v.Region.ID] = v.Leader.StoreID
			changes++
			if changes <= maxLeadersLogged {
				n.cfg.Logger.Info("region leader changed",
					"region", v.Region.ID, "leader_store", v.Leader.StoreID, "term", v.Term)
			}
		}
		if changes > maxLeadersLogged {
			n.cfg.Logger.Info("more regions changed leaders", "regions", changes-maxLeadersLogged)
		}

		// Pause so that a busy store can't flood the log, then wait for the next change.
		if !every(ctx, logInterval) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
		}
	}
}
