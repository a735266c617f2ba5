// Package isolation finds out from what clients saw whether a database kept snapshot isolation, and
// names what went wrong.
//
//	transactions of clients ──► versions of each key ──► dependencies ──► cycles ──► anomalies
//
// Clients read and write registers, whose values are replaced, and lists, to which they append.
// No two writes of a key have the same value. So the result of a read tells which writers come
// before the reader, and which come after it. If transaction A must come before B, and B before A,
// there is a cycle. Adya's thesis (Weak Consistency, 1999) defines isolation levels by the cycles
// that they exclude; Elle (Kingsbury and Alvaro, 2020) finds such cycles in histories like these.
//
// There are four kinds of dependencies, that is, four reasons why A must come before B:
//
//	ww  B wrote the version after A's
//	wr  B read what A wrote
//	rw  A read the version before B's
//	rt  A was committed before B began (real time)
//
// Snapshot isolation allows a cycle with two rw dependencies in a row, which is a write skew. It
// excludes every other cycle (Cerone and Gotsman, Analysing Snapshot Isolation, 2016).
// Real time counts because a transaction gets its start timestamp after it has begun, so its
// snapshot must include every transaction that was committed before then.
//
// The reads of a transaction that doesn't commit count, too: see Transaction.Locking for the limit.
//
// # Invariants
//
//  1. An anomaly that isn't Allowed is a fault of the database, never of the check: missing
//     information never counts as evidence.
//  2. The same history gives the same anomalies.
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
