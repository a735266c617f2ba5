// Package play runs a cluster on this machine, each store in a process of its own, and injects the
// faults of real clusters: it kills, pauses and isolates stores.
//
//	"kv play", tests ──► Cluster ──┬── scheduler, in this process
//	                               ├── store 1 ┐
//	                               ├── store 2 ├ processes (kv/sys/launcher): kv serve --faults
//	                               └── store 3 ┘
//
// # Invariants
//
//  1. Start returns when the first region has all its replicas.
//  2. A store keeps its addresses while the cluster exists, also while its process is dead.
//  3. No store outlives this process, even if this process is killed.
//
// # Example
//
//	c, err := play.Start(ctx, play.Config{Dir: dir, Stores: 3})
//	defer c.Close()
//	leader, err := c.Leader(ctx)
//	err = c.Kill(leader)
//	err = c.Restart(ctx, leader)
package play
