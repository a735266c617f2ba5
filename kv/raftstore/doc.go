// Package raftstore runs the replicas of a store: it drives the state machine of kv/raftstore/store
// with goroutines, a clock, disks and a network.
//
//	kv/server ──► Snapshot, Write ──► ┌───────┐                       ┌──► transport: messages, by store
//	transport ──► Receive ──────────► │ queue │ ──► loop, 1 goroutine ┼──► raft log: one write, one sync
//	background ──► results ─────────► └───────┘     Handle Turn Done  ├──► data: written, not synced
//	                                                                  ├──► callers: one answer each
//	              Snapshot ◄── views, with leases ◄───────────────────┴──► background: snapshots, syncs
//
// Each turn of the loop passes all queued events to the state machine (Handle), gets a list of
// effects back (Turn), carries them out, and reports that (Done). The effects are the arrows on the
// right. During the sync of the raft log the next events arrive. So the slower the disk is, the
// more events share a sync.
//
// A view is a copy of a peer's state that the loop publishes for other goroutines. If the view has
// a lease, Snapshot serves a read without the queue.
//
// Inspect and Rebuild work on the disks of a store that doesn't run, after quorum loss:
// see package recovery.
//
// # Invariants
//
//  1. The effects of a turn are carried out in order, and before the next turn begins.
//  2. Every request gets exactly one answer, even if the store fails or stops.
//  3. After a failed write the store acknowledges nothing more. Options.Failed reports the error.
//  4. The queue is bounded: clients get region.BusyError, and streams from other stores wait.
//  5. A read by lease is served only before the lease ends, by a monotonic clock.
//
// # Example
//
//	s, err := raftstore.Open(raftstore.Options{ClusterID: 7, StoreID: 1, Log: log, Data: data, Snapshots: snapshots,
//		Connect: func(s *raftstore.RaftStore) raftstore.Transport { return transport.New(options, s) }})
//	defer s.Close()
//	service := server.New(s, server.Options{Timestamp: timestamp})
package raftstore
