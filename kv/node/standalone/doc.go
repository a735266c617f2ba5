// Package standalone is a store without replicas: one engine with one region.
//
//	kv/server ──► Snapshot ──► check the request context ──► engine.Snapshot
//	          ──► Write ─────► check the request context ──► queue ──► one engine.Write, one sync, for all queued batches
//
// It implements the Storage of kv/server. Clients can't tell it from a replicated store.
//
// # Invariants
//
//  1. A request with a wrong cluster, store, region, epoch, peer or key has no effect.
//  2. Write returns nil only after a sync that includes the whole batch.
//  3. Every Write gets exactly one answer. If the answer is the error of its context, the batch is never written.
//  4. Batches are written in the order of arrival.
//  5. The queue is bounded. Above the limit, Write returns region.BusyError at once.
//
// # Example
//
//	store := standalone.New(db, standalone.Options{ClusterID: 7, Peer: peer, Region: region})
//	defer store.Close()
//	err := store.Write(ctx, request.Context, batch)
package standalone
