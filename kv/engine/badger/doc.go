// Package badger stores engine data in github.com/Connor1996/badger, a log-structured merge tree
// written for the first TinyKV course. It is small enough to read. A standalone store may use it;
// clusters run on pebble.
//
//	Write ─► group ─► stage ─► commit ─► badger: value log ─► memtable ─► tables
//
// Concurrent writes form a group that shares one transaction and its sync. Their operations are
// staged as pending writes in that transaction, which is then committed. Each stored key begins
// with a column family byte, and each stored value begins with a checksum.
//
// Each item below names a defect in badger, followed by this package's workaround:
//
//   - Commit returns nil even if the value log could not be written or synced: each transaction
//     writes a number and reads it back (commit.go).
//   - A failed flush only logs an error message, and later writes hang: any such message terminates
//     the process (open.go).
//   - If a flush can't write the manifest, badger reports nothing and deletes old logs anyway, and
//     later writes hang: we keep enough logs for a restart to find every write (open.go).
//   - A point get in an old snapshot can miss a key: reads use an iterator (transaction.go).
//   - Tables have no checksums: each value has one (checksum.go).
//   - Badger modifies the keys and values we pass to it: we pass copies (transaction.go).
//   - A bounded iterator panics in a transaction that has writes: cursors have no bounds
//     (transaction.go).
//   - A crash can tear an unsynced transaction: every write is synced.
//   - The default options use 607 MiB of memory and 256 MiB of disk: ours use 20 MiB and 16 MiB.
//
// What it leaves out: cheap size estimates and cheap range deletes. A range delete steps over every
// key in its range, even those deleted earlier that no compaction has dropped yet, and returns
// engine.ErrTooLarge for more keys than a batch may hold. Badger mistakes corruption in its value
// log or manifest for a torn write and drops everything after it. A corrupt key in a table makes
// its pair look missing.
package badger
