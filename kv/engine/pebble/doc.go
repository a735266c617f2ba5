// Package pebble stores engine data in github.com/cockroachdb/pebble, a log-structured merge tree.
// It is the engine that servers use.
//
//	Write ─► batch ─► pebble: log ─► memtable ─► tables, compacted in levels
//
// Each key begins with a byte that identifies its column family (keys.go). Pebble accesses the file
// system through a wrapper that exits the process on a disk error (fs.go).
//
// Concurrent writes share a sync, and unsynced writes can accumulate in a buffer (buffer.go). A
// range delete is a single entry, however many keys it covers. Open checks the write-ahead log and
// the manifest, because pebble mistakes corruption there for a torn write (synced.go, manifest.go).
// A memtable is flushed early if its dead entries or its range deletes slow down reads
// (dead_entries.go, range_deletes.go). A long run of deleted keys is compacted for the same reason
// (dead_runs.go). A snapshot that serves many reads reuses its iterators (snapshot.go).
//
// A fresh store uses a few KiB of disk space. Memory use is bounded by the cache and the memtables
// (options.go).
//
// What it leaves out: table ingestion and checkpoints.
package pebble
