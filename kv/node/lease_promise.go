// Leases between stores with different --tick or --reads settings. A lease relies on a promise from
// the followers: for one election timeout after hearing from their leader, they won't vote for any
// other peer. Both flags affect that promise, and two rules make any combination safe:
//
//   - A leader doesn't take a lease from a store that promises less than its own store does. Stores
//     exchange their promises when they connect; see transport.Options.LeasePromise.
//   - A store that restarts with a shorter promise first waits for its old promise to expire.

package node

import (
	"context"
	"time"

	"tinykv/raft"
)

// electionTicks is the minimum election timeout.
const electionTicks = 10

// leasePromise returns the promise of a store with this configuration. With index reads it is 0,
// because such a store votes immediately after a restart.
func (c *Config) leasePromise() time.Duration {
	if c.ReadMode != raft.ReadLease {
		return 0
	}
	return electionTicks * c.TickInterval
}

// updateLeasePromise honours the promise from the store's previous run and saves the promise for
// this run. The caller must have locked the data directory and must not have started the replicas.
func (n *Node) updateLeasePromise(ctx context.Context) error {
	old, promise := n.dir.Identity().LeasePromise, n.cfg.leasePromise()
	if promise == old {
		return nil
	}
	// After a restart, Raft itself refuses to vote for the duration of the new promise.
	if promise < old {
		n.cfg.Logger.Info("--tick or --reads has changed, waiting for older leases to expire", "wait", old)
		if !every(ctx, old) {
			return ctx.Err()
		}
	}
	return n.dir.SetLeasePromise(promise)
}
