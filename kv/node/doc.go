// Package node is a store's server as a library: a test, or another program, starts one as "kv
// serve" does.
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
// Every store joins in the same way. It asks the scheduler for an id, and keeps that in its data
// directory. The first store creates the cluster, with one region that covers all keys and has one
// replica, on this store. The scheduler decides which stores get replicas of a region, and the
// store that leads the region adds them. registration.go and replicas.go have the details.
//
// # Regions that grow
//
// The store that leads a region estimates its size, and scans the region when it may exceed the
// limits of Config. Then it gets ids for the new regions from the scheduler, splits the region, and
// reports the result. splits.go has the steps, split_keys.go chooses the keys.
//
// # Old versions
//
// The scheduler has a safe point: no transaction reads at an earlier timestamp. Every ten minutes
// the store that leads the first region advances it. The safe point stays ten minutes in the past,
// and never passes a transaction whose client keeps its locks alive. The stores refuse reads below
// it, and ten seconds later delete the versions that only such reads need. gc.go has the steps.
//
// The space of deleted data returns within a minute: reclaim.go compacts where much is deleted.
//
// # Health
//
// A store checks itself every second (health.go). Its heartbeats carry the problems to the
// scheduler's view of health.
//
// # Invariants
//
//  1. Start returns a node that serves, or an error of one line. After an error nothing runs, and a
//     data directory that Start has made is gone again.
//  2. A store has saved its id before the scheduler hears of it. So no two stores have the same id.
//  3. When a disk fails, the node stops acknowledging writes, and Err reports why. The program
//     should end.
//  4. A node has no global state: a process can run several, each with its own metrics.
package node
