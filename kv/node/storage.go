// The interface between a node and its store.

package node

import (
	"context"
	"net/http"
	"time"

	"google.golang.org/grpc"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/kv/server"
	"tinykv/proto/kvrpcpb"
	"tinykv/scheduler/client"
)

// storage is what a node needs from its store, replicated or not.
type storage interface {
	server.Storage
	// Contexts returns a request context for each region that the store leads.
	Contexts() []*kvrpcpb.Context
	// Views returns what the store knows about its peers.
	Views() []replica.View
	// EachView yields the same views without copying them.
	EachView(yield func(*replica.View) bool)
	// View returns what the store knows about its peer in one region, or nil.
	View(regionID uint64) *replica.View
	// Changed returns a channel that is closed when a region is added or removed, or when its
	// leader, its epoch, or its number of learners, pending peers or down peers changes.
	Changed() <-chan struct{}
	// TakeChanges returns the ids of the regions with such changes since the last call.
	TakeChanges() []uint64
	// LeadsFirstRegion reports whether the store leads the region that begins at the empty key.
	LeadsFirstRegion() bool
	// Waits returns how long the oldest unfinished raft log operation has been running, and the
	// oldest other write or sync.
	Waits() (log, other time.Duration)
	// TakeSyncTime returns how long the last log sync took, or 0 if none has completed since the
	// last call.
	TakeSyncTime() time.Duration
	// regionSize returns the approximate size of a region that the store leads.
	regionSize(r region.Region) (regionSize, error)
	// regionFlow returns how much clients read and write in a region that the store leads.
	regionFlow(v *replica.View) client.Flow
	// execute executes an order from the scheduler if it is still valid.
	execute(ctx context.Context, o client.Order) error
	// register adds the gRPC services and status pages specific to this kind of store.
	register(g *grpc.Server, page *http.ServeMux)
	// stop hands over leadership, responds to all waiting requests and closes streams from other
	// stores.
	stop() error
}
