// Package percolator implements Percolator as described in the paper (Peng and Dabek, 2010, §2.2),
// with rollback records for requests that arrive late. In stage 6b of the course, the student
// writes it from scratch, given only the interface in api.go.
//
//	Begin ──► Transaction ──Cluster.Send(key, request)──► Execute, on the store of that key ──► a batch for its engine
//
// The client coordinates its transaction, and stores don't talk to each other. A client keeps no
// log and may crash after any request. Other clients then finish its transaction or roll it back.
//
// # Invariants
//
//  1. A transaction sees the commits up to its start timestamp, plus its own writes.
//  2. A transaction commits either all of its keys, at a single timestamp, or none of them.
//  3. If two transactions write the same key and overlap in time, at most one commits.
//
// doc/architecture/textbook.md explains what the production version in kv/txn and
// kv/client/percolator adds, and why.
package percolator
