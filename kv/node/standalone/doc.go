// Package standalone is a store without replicas: one engine with one region.
//
//	kv/server ──► Snapshot ──► check the request context ──► engine.Snapshot
//	          ──► Write ─────► check the request context ──► engine.Write with a sync, which concurrent writes share
//
// It implements the Storage of kv/server. Clients can't tell it from a replicated store.
//
// # Invariants
//
//  1. A request with a wrong cluster, store, region, epoch, peer or key has no effect.
//  2. Write returns nil only after a sync that includes the whole batch.
//  3. If Write returns the error of its context, the batch is never written.
//  4. A snapshot contains only what is durable, so a crash takes back nothing that a client has
//     read.
//
// # Example
//
//	store := standalone.New(db, standalone.Options{ClusterID: 7, Peer: peer, Region: region})
//	err := store.Write(ctx, request.Context, batch)
package standalone
