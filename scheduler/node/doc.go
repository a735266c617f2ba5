// Package node provides a scheduler as a library: an etcd cluster member that serves both the
// scheduler's service and etcd's on one port.
//
//	 clients, stores                    clients of etcd
//	        │                                  │
//	┌───────▼──────────────────────────────────▼───────┐
//	│ one gRPC server                                  │
//	│   pdpb.PD, package server       etcd's KV, Watch,│
//	│       │ records, election       Lease, ...       │
//	│   member (member.go) ───────────────►│           │
//	├──────────────────────────────────────▼───────────┤        other schedulers
//	│ embedded etcd (etcd.go), in DATA-DIR/member      │◄──────► their etcd
//	└──────────────────────────────────────────────────┘  Raft
//
// The same port also serves HTTP, using package httpapi (serve.go).
//
// A standalone scheduler is a single-member cluster. It doesn't open a port for other members.
// group.go describes how a scheduler founds a group, joins one, or continues alone after losing the
// others.
//
// The leading scheduler writes its id to the leader key in etcd, and renews its lease with further
// writes. When the writes stop, another member waits out the lease on its own clock and then writes
// its own id (election.go). etcd's Raft leader is independent of the scheduler leader and may be a
// different member.
//
// Invariants:
//
//  1. A member claims the leadership only if no leader has renewed since the member began to wait.
//  2. Every write by the leader, including a renewal, is a single etcd transaction, conditional on
//     the leader key not having changed since this leader wrote it.
//  3. A leader stops serving before its successor starts, as long as no clock runs 10% faster than
//     another.
//  4. Only one process uses a data directory.
//  5. A member leads only after a majority has confirmed its history since it started.
//     Package etcdcheck has this and the other checks for corruption.
//
// Example:
//
//	lis, err := net.Listen("tcp", "127.0.0.1:2379")
//	n, err := node.Start(ctx, node.Config{Listener: lis, DataDir: dir, AdvertiseClientURLs: []url.URL{...}})
//	...
//	n.Close(ctx)
package node
