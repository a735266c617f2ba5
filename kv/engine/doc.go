// Package engine defines the contract for a storage engine: ordered pairs of byte strings in column
// families, written in atomic batches and read from snapshots.
//
//	         *Batch ──► Write ─┐                            ┌─► Get
//	Put, Delete, DeleteRange   ▼                            │
//	                     ┌──────────┐                 ┌─────┴────┐
//	                     │  Engine  │ ──────────────► │ Snapshot │ ─► Iterator
//	                     └──────────┘                 └──────────┘
//	  pebble/   the default of servers        badger/  a small one        mem/  a simulated disk
//
// Invariants, which enginetest checks for all three engines:
//
//  1. A batch is atomic: every snapshot shows all of it or none of it, even after a crash.
//  2. A snapshot shows what was written before it was taken, and it never changes.
//  3. A Synced batch survives any crash, and so do all earlier batches. A crash may lose the most
//     recent of the other batches, but if a batch survives, so do all earlier ones.
//  4. After a disk error, the engine rejects all writes: see doc/architecture/fault-model.md.
//  5. Corrupt data results in ErrCorrupt, either when the engine is opened or when the data is
//     read. A read never returns a wrong value. Badger checks only values: see its package comment.
//  6. Column families are independent.
//
// Example:
//
//	var b engine.Batch
//	b.Put(engine.Default, []byte("k"), []byte("v"))
//	err := e.Write(&b, engine.Synced)
//
//	s, err := e.Snapshot()
//	defer s.Close()
//	value, err := s.Get(engine.Default, []byte("k"))
//
//	it, err := s.Iterator(engine.Default, engine.IterOptions{Lower: []byte("a"), Upper: []byte("m")})
//	defer it.Close()
//	for ok := it.First(); ok; ok = it.Next() {
//		use(it.Key(), it.Value())
//	}
//	err = it.Err()
//
// The contract omits merge operators, expiration and backups. It also has no read-write
// transactions and no key versions: package txn builds both on top of an engine.
package engine
