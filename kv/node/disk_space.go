// Disk space for snapshots: a snapshot must not take the space that the store needs for its log.

package node

import (
	"context"
	"fmt"

	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/transport"
	"tinykv/scheduler/client"
)

// diskSpaceGuard receives snapshots only while there is disk space for them.
type diskSpaceGuard struct {
	transport.Handler
	space func() (capacity, available uint64) // of the disk; zeros if unknown
}

// ReceiveSnapshot implements transport.Handler. The sender gets the error and tries again later.
func (g diskSpaceGuard) ReceiveSnapshot(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
	return g.Handler.ReceiveSnapshot(ctx, from, func() (snapshot.Chunk, error) {
		var disk client.StoreStats
		if disk.Capacity, disk.Available = g.space(); disk.Available < disk.Reserve() {
			return nil, fmt.Errorf("the disk has %d MiB left, of which %d are reserved: make room on it", disk.Available>>20, disk.Reserve()>>20)
		}
		return next()
	})
}
