// Package percolator is Percolator as its paper has it (Peng and Dabek, 2010, §2.2), with rollback
// records for requests that arrive late. In stage 6b of the course, the student writes it from
// nothing but the interface in api.go.
//
//	Begin ──► Transaction ──Cluster.Send(key, request)──► Execute, on the store of that key ──► a batch for its engine
//
// The client coordinates its transaction, and stores don't talk to each other. A client keeps no
// log, and may die after any request. Other clients then finish its transaction or roll it back.
//
// # Invariants
//
//  1. A transaction reads the commits up to its start timestamp, and its own writes.
//  2. A transaction commits on all of its keys at one timestamp, or on none.
//  3. Of two transactions that write a key and overlap in time, at most one commits.
//
// doc/architecture/textbook.md says what the production version in kv/txn and kv/client/percolator
// adds, and why.
package percolator
