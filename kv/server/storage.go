// What the server needs from a store.

package server

import (
	"context"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// Storage holds the data for the regions on this store: either raftstore.RaftStore or
// standalone.Storage. It is safe for concurrent use.
//
// rc is the client's request context. It names the region that the client has cached, along with
// its epoch, peer and store. If rc is stale, the call returns an error from package region, which
// the client uses to correct its cache.
type Storage interface {
	// Snapshot returns a view of the region that contains every write acknowledged before the call.
	// The caller must Close it. Errors: any error from package region; region.BusyError while the
	// store is stopping; engine.ErrClosed; ctx's error.
	Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error)

	// Write returns nil once the whole batch is durable and visible. The write is atomic. The
	// caller must not modify the batch, even after an error. If the batch is empty, Write only
	// checks the request. If rc has a term, either the region's leader writes the batch in that
	// term, or Write fails with region.StaleCommandError.
	//
	// Errors: region.UndeterminedError means the batch may take effect, now or later. After any
	// other error (from package region, ctx or engine.Engine's Write), the batch has not taken
	// effect and never will. Replicated storage has a lower batch size limit than an engine, and
	// returns engine.ErrTooLarge above it.
	Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error
}

// termSnapshot is a Snapshot of replicated storage. Term is the term in which this peer was leader
// when the snapshot was taken.
type termSnapshot interface {
	engine.Snapshot
	Term() uint64
}

// batchingStorage is a Storage on which several requests can share a snapshot or a write.
type batchingStorage interface {
	// CountingEachOp returns a context under which Write treats each operation in its batch as a
	// separate request in the region's load statistics.
	CountingEachOp(ctx context.Context) context.Context

	// LocalSnapshot returns a snapshot that Snapshot could return to each of the requests, which
	// are for the same region. It returns nil if any of them would fail or need another store. The
	// caller must call admit before each request uses the snapshot. An error fails that request.
	LocalSnapshot(requests []*kvrpcpb.Context) (snap engine.Snapshot, admit func() error)
}

// changingStorage is a Storage whose regions can change leader and epoch.
type changingStorage interface {
	// RegionChanged returns a channel that is closed when the region's leader or epoch changes.
	RegionChanged(regionID uint64) <-chan struct{}
}

// Leader is a Storage that knows which regions it leads.
type Leader interface {
	// Contexts returns a request context for each region that the storage leads.
	Contexts() []*kvrpcpb.Context
	// Region returns a request's target region. Errors come from package region.
	Region(ctx context.Context, rc *kvrpcpb.Context) (region.Region, error)
}

// Splitter is a Storage whose regions can be split.
type Splitter interface {
	// SplitRegion splits a request's region so that each key starts a new region, and returns all
	// regions that cover the old one, in order. Errors: any error from package region, or an error
	// explaining why the region can't be split at these keys.
	SplitRegion(ctx context.Context, rc *kvrpcpb.Context, keys [][]byte) ([]region.Region, error)
}
