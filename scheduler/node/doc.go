// Package node is a scheduler as a library: a member of an etcd cluster, with the scheduler's
// service beside etcd's on one port.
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
// The same port answers HTTP, with package httpapi (serve.go).
//
// A standalone scheduler is a cluster of one member. It opens no port for other members. group.go
// says how a scheduler founds a group, joins it, or continues alone after the loss of the others.
//
// The scheduler that leads has written its id into the leader key in etcd, and that key is bound to
// a lease. When the leader crashes, the lease expires, etcd deletes the key, and another member
// writes its own id. etcd's Raft leader is independent of the scheduler's leader, and may be
// another member.
//
// Invariants:
//
//  1. At most one member leads: a member writes the key only if it has not changed since the member
//     read it.
//  2. Every write of the leader is one etcd transaction. Its condition is that the leader key has
//     not changed since this leader wrote it.
//  3. A leader stops serving before its lease expires in etcd.
//  4. One process uses a data directory.
//
// Example:
//
//	lis, err := net.Listen("tcp", "127.0.0.1:2379")
//	n, err := node.Start(ctx, node.Config{Listener: lis, DataDir: dir, AdvertiseClientURLs: []url.URL{...}})
//	...
//	n.Close(ctx)
package node
