// Package lockwait decides which requests wait for transaction locks, which proceed when a lock is
// released, and which must not wait because that would cause a deadlock. It has no goroutines and
// no clock. Its drivers, package server and the simulator, do the waiting.
//
//	LockKeys meets a lock ──────────► Table.Enqueue ──► Queue ──► the first request tries again ◄──────┐
//	                                        └──► DeadlockError                                         ├─ Table.Written
//	a read or prewrite meets a lock ► Table.Watch ──────────────► all of them try again ◄──────────────┘
//
// Table.Written tells the table that a lock has been released, which wakes the waiting requests.
//
// A deadlock is a cycle of transactions, each waiting for a lock held by the next:
//
//	transaction 10 ── waits for key b, locked by ──► transaction 20
//	transaction 20 ── waits for key a, locked by ──► transaction 10
//
// # Invariants
//
//  1. If a request would close a cycle of waiting requests, one of them is rejected (see Victim).
//  2. When a lock is released, the request with the lowest [Wait.Rank] proceeds. A request with a
//     higher rank can't take the lock in the meantime.
//  3. A released lock is never forgotten: if the woken request leaves without taking the lock, the
//     next one proceeds.
//  4. Reads and prewrites don't hold a place in the queue, and no request waits for them. Their
//     drivers stop waiting after a short time.
//
// # What it leaves out
//
// Deadlocks that span stores: a queue knows only about requests on its own store. See package
// deadlock.
package lockwait
