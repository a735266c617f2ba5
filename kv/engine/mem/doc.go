// Package mem is an in-memory engine on a simulated disk, for tests and simulations. It is fast,
// has no goroutines, and always behaves the same way given the same seed. A Disk survives a crash
// of the process using it. It can lose unsynced writes, tear the last write, be slow or full, fail
// to sync, and flip bits.
//
// Write appends each batch to the Disk as one record and then applies it to an in-memory tree,
// which serves all reads. Open rebuilds the tree from the records.
//
//	                 ┌───── synced ─────┐┌── not synced ───┐
//	before a crash   [rec][rec][rec][rec][rec][rec][rec][rec]   Write appends on the right
//	after Crash      [rec][rec][rec][rec][rec][rec][re          a prefix survives; its last record may be torn
//	after Open       [rec][rec][rec][rec][rec][rec]             the torn record is dropped
//
// Each record has a checksum. The tree holds the versions of all keys, and their values point into
// the records.
//
// Invariants:
//
//  1. A batch is one record. Recovery keeps a prefix of the records, all of them complete.
//  2. A batch becomes visible once its record is on the disk or, if the batch is Synced, once the
//     record is durable.
//  3. Each batch is assigned the next sequence number. A snapshot at sequence number n sees each
//     key's newest version numbered <= n. A replaced version is kept while an older snapshot is
//     open.
//  4. A corrupt record among the synced ones causes ErrCorrupt. A corrupt record after them is a
//     torn write and is dropped.
//  5. All randomness comes from the source passed to NewDisk, and there is no clock.
//
// Example:
//
//	disk := mem.NewDisk(rand.New(rand.NewPCG(seed, 0)), mem.Options{})
//	e, err := mem.Open(disk)
//	...                      // write, some of it Synced
//	disk.Crash()             // e returns ErrClosed from here on
//	e, err = mem.Open(disk)  // finds everything synced, and a prefix of the rest
//
// What it leaves out: wall-clock time (a simulation advances its virtual time by Stats.Busy),
// partial reads, multiple files, and the sizes of a real engine.
package mem
