// Package standalone is a store without replicas: one engine with one region.
//
//	kv/server ──► Snapshot ──► check the request context ──► engine.Snapshot
//	          ──► Write ─────► check the request context ──► engine.Write with a sync, which concurrent writes share
//
// It implements kv/server's Storage. Clients can't distinguish it from a replicated store.
//
// # Invariants
//
//  1. A request with the wrong cluster, store, region, epoch, peer or key has no effect.
//  2. Write returns nil only after a sync that covers the whole batch.
//  3. If Write returns its context's error, the batch is never written.
//  4. A snapshot contains only durable data, so a crash never undoes anything a client has read.
//
// # Example
//
//	store := standalone.New(db, standalone.Options{ClusterID: 7, Peer: peer, Region: region})
//	err := store.Write(ctx, request.Context, batch)
package standalone
