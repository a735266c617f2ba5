// Package segment stores the Raft logs of all regions in append-only files, with an in-memory
// index. It is modelled on TiKV's Raft Engine. Entries arrive in order and are soon deleted, so
// they gain nothing from an LSM tree's sorting and compaction.
//
//	index      region 7: state, entry 41, entry 42       region 9: state, entry 5
//	                       └───────│─────────│─────────────┐         │       │
//	                               ▼         ▼             ▼         ▼       ▼
//	segments   [ 11: free  ] [ 12: sealed ] [ 13: sealed ] [ 14: active             ] ◄── Write
//
// Each arrow points to the segment that holds the record. Both states are in segment 14.
//
// A write appends records to the active segment (format.go): first the new entries, then the state
// of each changed region. Nothing is deleted in place. A region's newest state determines which
// indexes are in its log, and the newest record for each such index holds the entry. These records
// are live; all others are garbage. Open reads all segments to build the index (open.go).
//
// The records between two syncs form one block, with a single checksum. A full segment is sealed:
// no more blocks are added to it.
//
// When most of the bytes are garbage, the log purges its oldest segment: it appends the live
// records again and keeps the freed file for a later segment (purge.go).
//
// Invariants, in addition to those of package raftlog:
//
//	S1  a block is synced before the next one is written, so a crash can tear only the last block
//	S2  a segment is sealed before the next one exists
//	S3  segments are dropped oldest first, and only once the copies of their live records are
//	    durable
//	S4  as soon as the last block is synced, an empty block is written after it
//
// S4 lets Open tell corruption from a torn write. An invalid block followed by a valid one must
// have been synced, so it is corrupt. Without S4, Open would drop a corrupt last block, and with it
// entries or a vote that the store has acknowledged (Alagappan et al., Protocol-Aware Recovery,
// §3.3.3).
//
// The files take up at most about twice the live bytes, plus 14 segments. After a large compaction,
// each Write frees one segment until the files are back within that bound: freeing them all at once
// would stall the store for a second. Even a Write with an empty batch frees one. A segment exceeds
// its size limit by at most one batch. The index uses 24 bytes per entry.
//
// What it leaves out: compression, parallel recovery, and a limit on all logs combined. If the
// power fails before S4's empty block reaches the disk, corruption in the last block is
// indistinguishable from a torn write and is dropped like one.
package segment
