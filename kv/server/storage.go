// What the server needs of a store.

package server

import (
	"context"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/proto/kvrpcpb"
)

// Storage holds the data of the regions on this store: raftstore.RaftStore, or standalone.Storage.
// It is safe for concurrent use.
//
// The argument rc is the context of the client's request. It names the region that the client has
// cached, with its epoch, peer and store. If rc is out of date, the call returns an error of
// package region, and the client uses that error to correct its cache.
type Storage interface {
	// Snapshot returns a view of the region that contains every write acknowledged before the call.
	// The caller must Close it.
	// Errors: any error from package region; region.BusyError while the store stops;
	// engine.ErrClosed; the error of ctx.
	Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error)

	// Write returns nil when the whole batch is durable and visible. The write is atomic. The
	// caller must not change the batch, not even after an error. With an empty batch, Write only
	// checks the request. If rc has a term, the batch is written in that term of the region's
	// leader, or Write fails with region.StaleCommandError.
	//
	// Errors: region.UndeterminedError: the batch may take effect, now or later. After any other
	// error (from package region, ctx or engine.Engine's Write) the batch has no effect and never
	// will. A replicated storage accepts smaller batches than an engine, and returns
	// engine.ErrTooLarge for a larger one.
	Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error
}

// termSnapshot is a Snapshot of a replicated storage. Term is the term in which this peer led when
// the snapshot was taken.
type termSnapshot interface {
	engine.Snapshot
	Term() uint64
}

// changingStorage is a Storage whose regions get other leaders and epochs.
type changingStorage interface {
	// RegionChanged returns a channel that is closed when the region gets another leader or epoch.
	RegionChanged(regionID uint64) <-chan struct{}
}

// Leader is a Storage that knows which regions it leads.
type Leader interface {
	// Contexts returns a request context for each region that the storage leads.
	Contexts() []*kvrpcpb.Context
	// Region returns the region that a request is for. Errors come from package region.
	Region(ctx context.Context, rc *kvrpcpb.Context) (region.Region, error)
}

// Splitter is a Storage whose regions can be split.
type Splitter interface {
	// SplitRegion splits the region of a request, so that each key starts a new region, and returns
	// all regions that cover the old one, in order. Errors: any error from package region, or an
	// error that says why the region can't be split at these keys.
	SplitRegion(ctx context.Context, rc *kvrpcpb.Context, keys [][]byte) ([]region.Region, error)
}
