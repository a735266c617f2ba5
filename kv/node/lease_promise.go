// Leases between stores that differ in --tick or --reads. A lease rests on a promise of the
// followers: for an election timeout after a message from their leader, they vote for no other
// peer. Both flags change that promise, and two rules make each mixture safe:
//
//   - A leader takes no lease from a store that promises less than its own store. The stores tell
//     each other their promises when they connect: see transport.Options.LeasePromise.
//   - A store that restarts with a shorter promise first waits until its old promise has run out.

package node

import (
	"context"
	"time"

	"tinykv/raft"
)

// electionTicks is the shortest election timeout.
const electionTicks = 10

// leasePromise returns the promise of a store with this configuration. With index reads it is 0,
// because such a store votes immediately after a restart.
func (c *Config) leasePromise() time.Duration {
	if c.ReadMode != raft.ReadLease {
		return 0
	}
	return electionTicks * c.TickInterval
}

// updateLeasePromise keeps the promise of the store's last run, and saves the promise of this run.
// The caller must have locked the data directory, and must not have started the replicas.
func (n *Node) updateLeasePromise(ctx context.Context) error {
	old, promise := n.dir.Identity().LeasePromise, n.cfg.leasePromise()
	if promise == old {
		return nil
	}
	// After a restart, Raft itself grants no vote for the time of the new promise.
	if promise < old {
		n.cfg.Logger.Info("--tick or --reads has changed, waiting for older leases to expire", "wait", old)
		if !every(ctx, old) {
			return ctx.Err()
		}
	}
	return n.dir.SetLeasePromise(promise)
}
