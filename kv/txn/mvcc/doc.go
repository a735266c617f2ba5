// Package mvcc stores many versions of each key in an engine, and the locks of transactions that
// are about to write new ones. Package txn decides when to write what.
//
// Each of three column families answers one question. This is key x after a put at 12, a failed
// transaction, and a delete at 25, while a fourth transaction is committing:
//
//	lock      x      put, started at 30, primary x, value "new"    Who is about to write x?
//	write     x@25   delete, started at 21                         Which versions does x have? The newest comes first.
//	          x@20   rollback, last change at 12
//	          x@12   put, started at 10
//	default   x@10   a long value                                  What is the value? Short ones are in the lock and
//	                                                               write records.
//
// A reader at 24 seeks x@24, finds the rollback, follows it to x@12, and reads the value x@10.
//
// # Invariants
//
//  1. Keys are stored in memcomparable form. So all versions of a key are next to each other, and
//     the stored keys sort as the users' keys do.
//  2. A key has at most one lock. A transaction has at most one write record for a key.
//  3. A long value exists as long as a lock or a put refers to it.
//  4. A write record that changes no value (KindLock, KindRollback) may point to the last put or
//     delete below it (LastChange). That pointer stays correct: no transaction later writes a put
//     or delete between the two records, if all start timestamps come from the scheduler.
//  5. The number of steps of a read doesn't depend on how many newer versions, or records of failed
//     transactions, the key has.
//  6. Results belong to the caller. A corrupt record is engine.ErrCorrupt.
//
// The layout and the records are TiKV's. So TiKV's documentation of them applies here too.
//
// # What it leaves out
//
// The package makes no decisions. Its functions write what the caller tells them to write, and
// reads of versions ignore locks.
package mvcc
