// Disk space for snapshots: a snapshot must not take the space that the store needs for its log.

package node

import (
	"context"
	"fmt"

	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/raftstore/transport"
)

// reservedBytes is what snapshots leave free on the disk: for the raft log, and for the tables of the engines.
const reservedBytes = 256 << 20

// diskSpaceGuard receives snapshots only while there is disk space for them.
type diskSpaceGuard struct {
	transport.Handler
	space func() (capacity, available uint64) // of the disk; zeros if unknown
}

// ReceiveSnapshot implements transport.Handler. The sender gets the error and tries again later.
func (g diskSpaceGuard) ReceiveSnapshot(ctx context.Context, from uint64, next func() (snapshot.Chunk, error)) error {
	return g.Handler.ReceiveSnapshot(ctx, from, func() (snapshot.Chunk, error) {
		if capacity, available := g.space(); capacity > 0 && available < reservedBytes {
			return nil, fmt.Errorf("the disk has %d MiB left, of which %d are reserved: make room on it", available>>20, reservedBytes>>20)
		}
		return next()
	})
}
