// Package mvcc stores multiple versions of each key in an engine, along with the locks of
// transactions that are about to write new ones. Package txn decides what to write and when.
//
// Each of the three column families answers one question. Here is key x after a put at 12, a failed
// transaction, and a delete at 25, while a fourth transaction is committing:
//
//	lock      x      put, started at 30, primary x, value "new"    Who is about to write x?
//	write     x@25   delete, started at 21                         Which versions does x have? The newest comes first.
//	          x@20   rollback, last change at 12
//	          x@12   put, started at 10
//	default   x@10   a long value                                  What is the value? Short ones are in the lock and
//	                                                               write records.
//
// A reader at 24 seeks to x@24, finds the rollback, follows it to x@12, and reads the value at
// x@10.
//
// # Invariants
//
//  1. Keys are stored in memcomparable form, so all versions of a key are adjacent and stored keys
//     sort in the same order as user keys.
//  2. A key has at most one lock. A transaction has at most one write record per key.
//  3. A long value exists as long as a lock or a put refers to it.
//  4. A write record that doesn't change the value (KindLock, KindRollback) may point to the last
//     put or delete below it (LastChange). That pointer stays correct: provided that all start
//     timestamps come from the scheduler, no transaction later writes a put or delete between the
//     two records.
//  5. The number of steps in a read doesn't depend on how many newer versions the key has. Records
//     from failed transactions don't slow it down either, provided that they have a LastChange.
//  6. Results belong to the caller. A corrupt record is reported as engine.ErrCorrupt.
//
// The layout and the records match TiKV's, so its documentation for them applies here too.
//
// # What it leaves out
//
// The package makes no decisions. Its functions write what the caller tells them to, and version
// reads ignore locks.
package mvcc
