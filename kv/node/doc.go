// Package node provides a store's server as a library. A test or another program can start a store
// the same way "tinykv serve" does.
//
//	                      clients        other stores       people, monitors
//	                         │                │                    │
//	listener, shared limit ──┴── gRPC server ─┴───── status page ──┘
//	                         │                │
//	                     kv/server       kv/raftstore/transport
//	                         └───── storage ──┘
//	                kv/raftstore: a store of a cluster, one replica of each region
//	                kv/node/standalone: a single store, with a scheduler in its process
//	                         │
//	                      engines                     heartbeats ──► scheduler
//
// # Joining a cluster
//
// Every store joins in the same way. It asks the scheduler for an id and saves the id in its own
// data directory. The first store creates the cluster, with one region that covers all keys.
// Initially, only that store has a replica. The scheduler decides which stores get replicas of a
// region, and the region's leader adds the replicas. See registration.go and replicas.go for
// details.
//
// # Regions that grow
//
// The store that leads a region estimates the region's size and scans it when it may exceed the
// limits in Config. The store then gets ids for the new regions from the scheduler, splits the
// region, and reports the result. splits.go has the steps, and split_keys.go chooses the keys.
//
// # Old versions
//
// The scheduler keeps a safe point: no transaction reads at an earlier timestamp. Every ten
// minutes, the store that leads the first region advances it. The safe point stays ten minutes in
// the past and never passes a transaction whose client is keeping its locks alive. Stores reject
// reads below the safe point. Within ten seconds, they start deleting the versions that only such
// reads need. gc.go has the steps.
//
// Where a lot of data has been deleted, reclaim.go compacts the engine to free the space.
//
// # Health
//
// A store checks itself every second (health.go). Its heartbeats carry any problems to the
// scheduler. The scheduler's list of all problems in the cluster is called the health report.
//
// # Invariants
//
//  1. Start returns either a serving node or a one-line error. After an error, nothing is left
//     running. A data directory that Start created is removed, unless the scheduler may already
//     know the store's id.
//  2. A store saves its id before the scheduler learns of it, so no two stores have the same id.
//  3. When a disk fails, the node stops acknowledging writes, and Err reports why. The program
//     should exit.
//  4. A node has no global state: a process can run several, each with its own metrics.
package node
