// Storage and the requests it serves.

package standalone

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
)

// Options configures a Storage.
type Options struct {
	ClusterID uint64
	Peer      region.Peer // the region's only peer
	Region    region.Region

	Wrote func(bytes int, took time.Duration) // called after each successful write; may be nil
}

// Storage serves one region from one engine. It is safe for concurrent use.
type Storage struct {
	opts    Options
	engine  engine.Engine
	writing atomic.Int64 // writes waiting for their sync
}

// New returns a Storage backed by an engine, which the caller must close.
func New(e engine.Engine, opts Options) *Storage {
	if opts.Wrote == nil {
		opts.Wrote = func(int, time.Duration) {}
	}
	return &Storage{opts: opts, engine: e}
}

// Snapshot returns a snapshot that contains every write acknowledged before the call. The caller
// must Close it. Errors: ClusterError, ctx.Err(), errors from package region or the engine.
func (s *Storage) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := s.check(rc); err != nil {
		return nil, err
	}
	snap, err := s.engine.Snapshot()
	if err != nil {
		return nil, err
	}
	if s.writing.Load() == 0 {
		return snap, nil // all writes in the snapshot are durable
	}
	// Pebble makes a write visible before its sync completes. An empty synced write waits for that
	// sync.
	if err := s.engine.Write(&engine.Batch{}, engine.Synced); err != nil {
		return nil, errors.Join(err, snap.Close())
	}
	return snap, nil
}

// Write writes a batch atomically and durably. The caller must not modify the batch until Write
// returns. If it returns ClusterError, an error from package region, or ctx.Err(), the batch is
// never written. Other errors come from engine.Engine.Write.
func (s *Storage) Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error {
	if err := s.check(rc); err != nil {
		return err
	}
	if err := s.checkKeys(batch); err != nil {
		return err
	}
	if err := batch.Check(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if batch.Len() == 0 {
		return nil
	}
	s.writing.Add(1)
	defer s.writing.Add(-1)
	start := time.Now()
	if err := s.engine.Write(batch, engine.Synced); err != nil {
		return err
	}
	s.opts.Wrote(batch.Size(), time.Since(start))
	return nil
}

// ClusterError means that a request is for another cluster: the client has the wrong address.
type ClusterError struct {
	Requested, Actual uint64
}

func (e *ClusterError) Error() string {
	return fmt.Sprintf("the request is for cluster %d, but this store belongs to cluster %d", e.Requested, e.Actual)
}

// check validates a request's context against the region. A cluster, store or peer id of 0 is not
// checked.
func (s *Storage) check(rc *kvrpcpb.Context) error {
	if err := regionpb.CheckContext(rc); err != nil {
		return err
	}
	held := s.opts.Region
	if id := rc.GetClusterId(); id != 0 && id != s.opts.ClusterID {
		return &ClusterError{Requested: id, Actual: s.opts.ClusterID}
	}
	if id := rc.GetPeer().GetStoreId(); id != 0 && id != s.opts.Peer.StoreID {
		return &region.StoreNotMatchError{Requested: id, Actual: s.opts.Peer.StoreID}
	}
	if rc.GetRegionId() != held.ID {
		return &region.NotFoundError{RegionID: rc.GetRegionId()}
	}
	if id := rc.GetPeer().GetId(); id != 0 && id != s.opts.Peer.ID {
		return &region.PeerNotMatchError{Requested: id, Actual: s.opts.Peer.ID}
	}
	if regionpb.ToEpoch(rc.GetRegionEpoch()) != held.Epoch {
		return &region.EpochNotMatchError{Current: []region.Region{held}}
	}
	return nil
}

// checkKeys returns an error if a batch has keys outside the region.
func (s *Storage) checkKeys(batch *engine.Batch) error {
	held := s.opts.Region
	for op := range batch.Ops() {
		inside := held.Range.Contains(op.Key)
		if op.Kind == engine.OpDeleteRange {
			deleted := region.Range{Start: op.Key, End: op.Value}
			inside = deleted.IsEmpty() || held.Range.Intersect(deleted).Equal(deleted)
		}
		if !inside {
			return &region.KeyNotInRegionError{Key: op.Key, RegionID: held.ID, Range: held.Range}
		}
	}
	return nil
}

// Contexts returns the correct request context for the region, for requests made by the process
// itself.
func (s *Storage) Contexts() []*kvrpcpb.Context {
	return []*kvrpcpb.Context{{
		ClusterId:   s.opts.ClusterID,
		RegionId:    s.opts.Region.ID,
		RegionEpoch: regionpb.FromEpoch(s.opts.Region.Epoch),
		Peer:        regionpb.FromPeer(s.opts.Peer),
	}}
}

// Region returns the region that a request is for. It checks the request as Snapshot does and
// returns the same errors for an invalid context.
func (s *Storage) Region(_ context.Context, rc *kvrpcpb.Context) (region.Region, error) {
	return s.opts.Region, s.check(rc)
}
