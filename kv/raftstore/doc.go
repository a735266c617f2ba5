// Package raftstore runs a store's replicas: it drives the state machine in kv/raftstore/store with
// goroutines, a clock, disks and a network.
//
//	kv/server ──► Snapshot, Write ──► ┌───────┐                       ┌──► transport: messages, by store
//	transport ──► Receive ──────────► │ queue │ ──► loop, 1 goroutine ┼──► raft log: one write, one sync
//	background ──► results ─────────► └───────┘     Handle Turn Done  ├──► data: written, not synced
//	                                                                  ├──► callers: one answer each
//	              Snapshot ◄── views, with leases ◄───────────────────┴──► background: snapshots, syncs
//
// Each turn of the loop passes all queued events to the state machine (Handle), gets back a list of
// effects (Turn), carries them out, and reports completion (Done). The effects are the arrows on
// the right. New events arrive while the raft log is syncing, so the slower the disk, the more
// events share a sync.
//
// A view is a copy of a peer's state that the loop publishes for other goroutines. If the view has
// a lease, Snapshot serves a read without going through the queue.
//
// Inspect and Rebuild operate on a stopped store's disks after quorum loss: see package recovery.
//
// # Invariants
//
//  1. A turn's effects are carried out in order, before the next turn begins.
//  2. Every request gets exactly one answer, even if the store fails or stops.
//  3. After a failed write, the store stops acknowledging anything. Options.Failed reports the
//     error.
//  4. The queue is bounded: clients get region.BusyError, and streams from other stores wait.
//  5. A lease read is served only before the lease expires, as measured by a monotonic clock.
//
// # Example
//
//	s, err := raftstore.Open(raftstore.Options{ClusterID: 7, StoreID: 1, Log: log, Data: data, Snapshots: snapshots,
//		Connect: func(s *raftstore.RaftStore) raftstore.Transport { return transport.New(options, s) }})
//	defer s.Close()
//	service := server.New(s, server.Options{Timestamp: timestamp})
package raftstore
