// Disk space for snapshots and imports: they must not take the space that the store needs for its log.

package node

import (
	"context"
	"fmt"

	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/transport"
	"tinykv/scheduler/client"
)

// checkReserve returns an error if a disk has only its reserve left. The sizes are in bytes, or zeros if they are unknown.
func checkReserve(capacity, available uint64) error {
	if disk := (client.StoreStats{Capacity: capacity, Available: available}); available < disk.Reserve() {
		return fmt.Errorf("the disk has %d MiB left, of which %d are reserved: make room on it", available>>20, disk.Reserve()>>20)
	}
	return nil
}

// diskSpaceGuard receives snapshots only while there is disk space for them.
type diskSpaceGuard struct {
	transport.Handler
	checkSpace func() error
}

// ReceiveSnapshot implements transport.Handler. The sender gets the error and tries again later.
func (g diskSpaceGuard) ReceiveSnapshot(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
	return g.Handler.ReceiveSnapshot(ctx, from, func() (snapshot.Chunk, error) {
		if err := g.checkSpace(); err != nil {
			return nil, err
		}
		return next()
	})
}
