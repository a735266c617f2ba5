// Garbage collection of old versions. The store that leads the first region advances the safe
// point. All stores ask the scheduler for the safe point. They reject reads below it and delete the
// versions that only such reads need.
//
// Once TiDB has started on a cluster, only TiDB advances the safe point. The stores don't know
// about TiDB's open transactions or how long it is configured to keep old versions. They don't take
// over even while TiDB is down, because they could delete versions that TiDB must keep.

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
	// between safe point advances. TiDB has the same defaults.
	DefaultGCLifeTime = 10 * time.Minute
	maxGCInterval     = 10 * time.Minute
	// gcTimeout bounds one attempt to advance the safe point, including the search for old locks.
	gcTimeout = 5 * time.Minute
	// safePointInterval is how often the store polls the safe point.
	safePointInterval = 2 * time.Second
	// safePointDelay is how often the store checks whether the safe point has advanced since its
	// last collection.
	safePointDelay = 5 * safePointInterval
)

// advanceSafePoint lets the stores delete versions older than Config.GCLifeTime. It runs until ctx
// is done.
func (n *Node) advanceSafePoint(ctx context.Context, s storage) {
	warnings := &repeatedWarning{log: n.cfg.Logger}
	for every(ctx, min(n.cfg.GCLifeTime, maxGCInterval)) {
		if s.LeadsFirstRegion() {
			err := n.advanceSafePointOnce(ctx)
			warnings.warn(ctx, "cannot advance the GC safe point, will retry", err)
		}
	}
}

// advanceSafePointOnce requests a safe point that is Config.GCLifeTime in the past, unless TiDB is
// using the cluster. It uses an ordinary client, whose CollectGarbage first resolves old locks.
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

	const logicalBits = 18 // a timestamp stores its milliseconds above these bits
	nowMillis := now >> logicalBits
	lifeMillis := min(nowMillis, uint64(n.cfg.GCLifeTime.Milliseconds())) // min prevents an underflow below
	safePoint := now - (lifeMillis << logicalBits)
	_, err = kv.CollectGarbage(ctx, safePoint)
	return err
}

// updateSafePoint polls the scheduler's safe point until ctx is done. It stores each result in
// latest and passes it to the service, which rejects reads below the safe point.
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

// collectGarbage deletes old versions in the regions that this store leads, until ctx is done. The
// regions function lists them. Followers don't need to fetch the safe point from the scheduler,
// because the leader replicates it along with the deletions.
func (n *Node) collectGarbage(ctx context.Context, service *server.Server, regions func() []*kvrpcpb.Context) {
	// A separate goroutine polls the safe point so that polling continues during a long collection.
	var latest atomic.Uint64
	var updates sync.WaitGroup
	defer updates.Wait()
	updates.Go(func() { n.updateSafePoint(ctx, service, &latest) })

	warnings := &repeatedWarning{log: n.cfg.Logger}
	var collected uint64 // the safe point used by the last collection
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

// every waits for one interval and returns true. It returns false as soon as ctx is done. It is
// meant for loops: for every(ctx, time.Second) { ... }.
func every(ctx context.Context, interval time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(interval):
		return true
	}
}
