// Package server implements the scheduler's gRPC service, pdpb.PD, for TiKV clients and for stores.
// The state machines in packages tso and cluster make the decisions. A Member elects the leader and
// keeps the durable records.
//
//	   clients, stores                                 etcd, or memory
//	        │ gRPC                                               ▲
//	┌───────▼────────────────────────────────────────────────────┴──────┐
//	│ calls: members  timestamps  stores  regions  safe point    Member │   this package: goroutines, clock, locks
//	└───────┬────────────────────────────────────────────────────▲──────┘
//	        │ events, with the time                              │ state that must be durable first
//	┌───────▼────────────────────────────────────────────────────┴──────┐
//	│ tso.Oracle  cluster.Cluster  balance.Balancer  cluster.IDs        │   pure
//	└───────────────────────────────────────────────────────────────────┘
//
// One scheduler in a group is the leader. Only the leader holds the cluster state: it loads the
// records when it is elected and drops the state when its leadership ends. The other schedulers
// serve GetMembers, which tells clients where the leader is, and reject calls that need the state.
//
// Example: a standalone scheduler without a disk. Package node builds the scheduler for real
// clusters.
//
//	lis, err := net.Listen("tcp", "127.0.0.1:0")
//	s, err := server.New(ctx, server.Options{Member: server.NewMemory("http://" + lis.Addr().String())})
//	go s.Serve(lis)
//	...
//	s.Close(ctx)
//
// Invariants:
//
//  1. Acknowledged changes are durable: bootstrap, stores, settings, ids, the timestamp bound and
//     the safe point. Regions are a cache of what the stores know and are saved within a second.
//  2. A scheduler that is no longer the leader doesn't save anything or issue ids or timestamps:
//     every write is conditional on its leadership.
//  3. Every response contains the cluster id, which is never 0, and a request with a different
//     cluster id is rejected, except by GetMembers and GetClusterInfo.
//  4. Close ends all streams. Later calls fail with an error that makes clients look for the
//     leader.
//
// As in PD, errors about the cluster are returned in the response header, as a type and a message.
// A wrong cluster id, a scheduler that isn't the leader, and a failed disk produce gRPC status
// errors. Unimplemented calls return Unimplemented.
//
// The balancer (package balance) decides which replicas and leaders to move. A region's leader
// receives the balancer's orders in responses to its heartbeats. The server also calls stores:
// SplitRegions asks region leaders to split their regions.
package server
