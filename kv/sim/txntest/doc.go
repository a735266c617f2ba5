// Package txntest runs the transactions of several clients on one store, in one thread and from one seed, and checks snapshot
// isolation.
//
//	clients          network                          store
//	transaction ───► commands are lost, ────────────► snapshot ─► package txn ─► batch
//	resolver    ◄─── repeated, late;                     │
//	crashes          replies are lost                    ▼
//	                                                  history ─► Check
//
// Each client is a coroutine that reads and writes like a real one. It commits in two phases, as an async commit or in one
// phase, holds pessimistic locks or none, and finishes the work of dead clients that it meets. After each command, a random
// decision says what happens next.
//
// # Invariants that are checked
//
//	snapshot       a read at ts returns the newest value that was committed at or below ts
//	atomic         a transaction is committed on all of its keys at one timestamp, or on none
//	lost update    between a transaction's read of a key that it writes and its commit, no other transaction commits the key
//	acknowledged   what a client was told about its transaction is true
//	locks          after all locks were resolved, none is left
//	errors         a command returns documented errors only
//
// Regions don't split and leaders don't change here; package sim covers that.
package txntest
