// Package isolation determines from what clients saw whether a database upheld snapshot isolation,
// and names what went wrong.
//
//	transactions of clients ──► versions of each key ──► dependencies ──► cycles ──► anomalies
//
// Clients read and write registers, whose values are replaced, and lists, which they append to. No
// two writes to a key have the same value, so the result of a read shows which writers come before
// the reader and which come after it. If transaction A must come before B, and B before A, there is
// a cycle. Adya's thesis (Weak Consistency, 1999) defines isolation levels by the cycles they
// forbid; Elle (Kingsbury and Alvaro, 2020) finds such cycles in histories like these.
//
// There are four kinds of dependencies, that is, four reasons why A must come before B:
//
//	ww  B wrote the version after A's
//	wr  B read what A wrote
//	rw  A read the version before B's
//	rt  A was committed before B began (real time)
//
// Snapshot isolation allows a cycle with two consecutive rw dependencies, which is write skew. It
// forbids every other cycle (Cerone and Gotsman, Analysing Snapshot Isolation, 2016). Real time
// matters because a transaction gets its start timestamp after it begins, so its snapshot must
// include every transaction that committed before then.
//
// Reads by a transaction that doesn't commit also count; see Transaction.Locking for the exception.
//
// # Invariants
//
//  1. An anomaly that isn't Allowed is the database's fault, never the checker's: missing
//     information never counts as evidence.
//  2. The same history yields the same anomalies.
//
// # Example
//
//	for _, a := range isolation.Check(history) {
//		fmt.Println(a)
//	}
//
// # Reading order
//
// history.go, versions.go, cycle.go, anomaly.go. isolation_test.go shows each anomaly as a small
// history.
package isolation
