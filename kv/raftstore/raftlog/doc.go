// Package raftlog stores the Raft logs of all regions on a store: their entries, their hard states,
// and any snapshots being installed. Anything written with engine.Synced survives any crash, so
// other stores may rely on it.
//
//	replicas ──► Batch: Append, SetHard, Compact, … of many regions ──► Write ──► one engine batch, one sync
//	                                                                     │
//	raft, through Entries and Term ◄── entry cache (newest entries) ◄────┘
//	                               ◄── engine (older ones)
//
// Log is the interface; Open returns the engine-based implementation, which the exercises and the
// simulator use. Package segment provides a faster one, the default for real stores. A store writes
// all regions' changes from one turn of its loop as a single Batch, so they share one sync.
//
// Invariants for each region:
//
//	G1  the log holds the entries from Truncated.Index+1 to Last.Index without gaps, and their terms never decrease
//	G2  an append deletes the entries it replaces, both in memory and on disk
//	G3  Truncated never decreases unless the region is removed and recreated
//	G4  once returned, an entry never changes (raft, "Ownership")
//	G5  a corrupt record is reported as ErrCorrupt; it is never returned as an entry
//
// Example:
//
//	var b raftlog.Batch
//	b.SetHard(7, raft.HardState{Term: 2, Vote: 1})
//	b.Append(7, entries)
//	err := log.Write(&b, engine.Synced)
//
// The package doesn't interpret entries or decide when a log may be compacted.
package raftlog
