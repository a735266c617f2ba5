// Package badger stores engine data in github.com/Connor1996/badger, a log-structured merge tree
// that was written for the first TinyKV course. It is the engine of exercise 1a, and small enough
// to read. A single store may use it; clusters run on pebble.
//
//	Write ─► group ─► one transaction ─► badger: value log ─► memory table ─► tables       keys: family byte, user key
//	          share a sync     │ stage: operations as pending writes                       values: checksum, value
//	                           │ commit: read back
//
// Each item below names a defect of badger, and after the colon how this package handles it:
//
//   - Commit returns nil although the log could not be written or synced: each transaction writes a
//     number, and reads it back (commit.go).
//   - A failed flush is only logged, and later writes hang: an error in badger's log ends the
//     process (open.go).
//   - A point get in an old snapshot can miss a key: reads use an iterator (transaction.go).
//   - Tables have no checksums: each value has one (checksum.go).
//   - Badger modifies the keys and values that we pass to it: we pass copies (transaction.go).
//   - An iterator with bounds panics in a transaction that has written: cursors have no bounds
//     (transaction.go).
//   - A crash can tear a transaction that is not synced: every write is synced.
//   - Its default options take 607 MiB of memory and 256 MiB of disk: ours take 20 MiB and 16 MiB.
//
// Badger needs cgo. In a program that was built without a C compiler, Open returns ErrNoCgo.
//
// What it leaves out: cheap range deletes (deleting more keys than a batch may hold returns
// engine.ErrTooLarge) and cheap estimates of sizes. Badger mistakes damage in its log or its
// manifest for a torn write, and drops what follows.
package badger
