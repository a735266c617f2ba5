// Garbage collection of old versions. The store that leads the first region advances the safe
// point. All stores ask the scheduler for the safe point. They refuse to read below it, and delete
// the versions that only such reads need.
//
// Once TiDB has started on a cluster, only TiDB advances the safe point. The stores know neither
// TiDB's open transactions nor how long TiDB is configured to keep old versions. The stores don't
// take over while TiDB is down either, because they could delete versions that TiDB must keep.

package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	kvclient "tinykv/kv/client"
	"tinykv/kv/server"
	"tinykv/proto/kvrpcpb"
)

const (
	// DefaultGCLifeTime is how long old versions are kept, and maxGCInterval bounds the time
	// between two advances of the safe point. TiDB has the same defaults.
	DefaultGCLifeTime = 10 * time.Minute
	maxGCInterval     = 10 * time.Minute
	// gcTimeout bounds one advance of the safe point, including its search for old locks.
	gcTimeout = 5 * time.Minute
	// safePointInterval is the time between two requests for the safe point.
	safePointInterval = 2 * time.Second
	// safePointDelay is how often the store checks whether the safe point has advanced since its
	// last collection.
	safePointDelay = 5 * safePointInterval
)

// advanceSafePoint lets the stores delete versions that are older than Config.GCLifeTime, until ctx
// ends.
func (n *Node) advanceSafePoint(ctx context.Context, s storage) {
	warnings := &repeatedWarning{log: n.cfg.Logger}
	for every(ctx, min(n.cfg.GCLifeTime, maxGCInterval)) {
		if s.LeadsFirstRegion() {
			err := n.advanceSafePointOnce(ctx)
			warnings.warn(ctx, "cannot advance the GC safe point, will retry", err)
		}
	}
}

// advanceSafePointOnce asks for a safe point that is Config.GCLifeTime in the past, unless TiDB
// uses the cluster. It uses an ordinary client, whose CollectGarbage first resolves old locks.
func (n *Node) advanceSafePointOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, gcTimeout)
	defer cancel()
	hasTiDB, err := n.registration.scheduler.HasTiDB(ctx)
	if err != nil {
		return err
	}
	if hasTiDB {
		return nil // TiDB advances the safe point
	}

	kv, err := kvclient.New(kvclient.Options{Scheduler: n.schedulers, Connections: 1, DialOptions: n.cfg.dialOptions()})
	if err != nil {
		return err
	}
	defer kv.Close()
	now, err := n.registration.timestamp(ctx)
	if err != nil {
		return err
	}

	const logicalBits = 18 // a timestamp has its milliseconds above these bits
	nowMillis := now >> logicalBits
	lifeMillis := min(nowMillis, uint64(n.cfg.GCLifeTime.Milliseconds())) // min prevents an underflow below
	safePoint := now - (lifeMillis << logicalBits)
	_, err = kv.CollectGarbage(ctx, safePoint)
	return err
}

// updateSafePoint polls the scheduler's safe point until ctx ends. It passes each result to the
// service, which refuses reads below the safe point, and stores the result in latest.
func (n *Node) updateSafePoint(ctx context.Context, service *server.Server, latest *atomic.Uint64) {
	warnings := &repeatedWarning{log: n.cfg.Logger}
	for every(ctx, safePointInterval) {
		at, err := n.registration.scheduler.SafePoint(ctx)
		warnings.warn(ctx, "cannot get the GC safe point, will retry", err)
		if err == nil {
			service.SetSafePoint(at)
			latest.Store(at)
		}
	}
}

// collectGarbage deletes old versions in the regions that this store leads, until ctx ends. The
// function regions lists those regions. Followers need not get the safe point from the scheduler:
// the leader replicates the safe point together with the deletions.
func (n *Node) collectGarbage(ctx context.Context, service *server.Server, regions func() []*kvrpcpb.Context) {
	// A separate goroutine polls the safe point, so that the polling goes on during a long
	// collection.
	var latest atomic.Uint64
	var updates sync.WaitGroup
	defer updates.Wait()
	updates.Go(func() { n.updateSafePoint(ctx, service, &latest) })

	warnings := &repeatedWarning{log: n.cfg.Logger}
	var collected uint64 // the safe point of the last collection
	for every(ctx, safePointDelay) {
		safePoint := latest.Load()
		if safePoint <= collected {
			continue
		}
		for _, rc := range regions() {
			_, err := service.KvGC(ctx, &kvrpcpb.GCRequest{Context: rc, SafePoint: safePoint})
			warnings.warn(ctx, "cannot delete old versions in a region, will retry at the next safe point", err,
				"region", rc.GetRegionId())
		}
		collected = safePoint
	}
}

// every waits for one interval and returns true. It returns false as soon as ctx ends. It is made
// for loops: for every(ctx, time.Second) { ... }.
func every(ctx context.Context, interval time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(interval):
		return true
	}
}
