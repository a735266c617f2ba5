// Package server implements the scheduler's gRPC service, pdpb.PD, for TiKV's clients and for
// stores. The state machines of packages tso and cluster make the decisions. A Member elects the
// leader and keeps the durable records.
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
// One scheduler of a group leads. Only the leader has the state of the cluster: it loads the
// records when it is elected, and drops the state when its leadership ends. The other schedulers
// answer GetMembers, which tells clients where the leader is, and refuse calls that need the state.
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
//  1. Acknowledged changes are durable: bootstrap, stores, settings, ids, the timestamp bound, the
//     safe point. Regions are a cache of what the stores know, and are saved within a second.
//  2. A scheduler that no longer leads saves nothing, and issues no ids and timestamps: each write
//     is conditional on its leadership.
//  3. Every response contains the cluster id, which is never 0, and a request with another cluster
//     id is refused.
//  4. Close ends all streams. Later calls fail with an error that makes clients look for the
//     leader.
//
// Errors about the cluster are in the header of the response, as a type and a text, as in PD. A
// wrong cluster id, a scheduler that doesn't lead, and a failed disk are gRPC status errors. Calls
// that are not implemented return Unimplemented.
//
// The balancer (package balance) decides which replicas and leaders move. The leader of a region
// gets the balancer's orders as responses to its heartbeats. The server also calls stores:
// SplitRegions asks the leaders of regions to split them.
package server
