// Package badger stores engine data in github.com/Connor1996/badger, a log-structured merge tree
// that was written for the first TinyKV course. It is small enough to read. A single store may use
// it; clusters run on pebble.
//
//	Write ─► group ─► stage ─► commit ─► badger: value log ─► memtable ─► tables
//
// Concurrent writes form a group, which shares one transaction and its sync. Their operations are
// staged as the pending writes of that transaction, and then it is committed. A stored key begins
// with a byte for its column family, and a stored value begins with a checksum.
//
// Each item below names a defect of badger, and after the colon how this package handles it:
//
//   - Commit returns nil although the value log could not be written or synced: each transaction
//     writes a number, and reads it back (commit.go).
//   - A failed flush causes only an error message, and later writes hang: any such message ends the
//     process (open.go).
//   - A point get in an old snapshot can miss a key: reads use an iterator (transaction.go).
//   - Tables have no checksums: each value has one (checksum.go).
//   - Badger modifies the keys and values that we pass to it: we pass copies (transaction.go).
//   - An iterator with bounds panics in a transaction that has written: cursors have no bounds
//     (transaction.go).
//   - A crash can tear a transaction that is not synced: every write is synced.
//   - Its default options take 607 MiB of memory and 256 MiB of disk: ours take 20 MiB and 16 MiB.
//
// What it leaves out: cheap range deletes (deleting more keys than a batch may hold returns
// engine.ErrTooLarge) and cheap estimates of sizes. Badger mistakes corruption in its value log or
// its manifest for a torn write, and drops what follows.
package badger
