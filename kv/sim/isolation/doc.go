// Package isolation finds out from what clients saw whether a database kept snapshot isolation, and
// names what went wrong.
//
//	transactions of clients ──► versions of each key ──► dependencies ──► cycles ──► anomalies
//
// Clients read and write registers, whose values are replaced, and lists, to which they append.
// Values are unique for each key, so a read tells which transactions it follows, and which it
// precedes. If transaction A must come before B, and B before A, there is a cycle. Adya's thesis
// (Weak Consistency, 1999) defines isolation levels by the cycles that they exclude; Elle
// (Kingsbury and Alvaro, 2020) finds them in histories like these.
//
// There are four reasons for an order:
//
//	ww  B wrote the version after A's
//	wr  B read what A wrote
//	rw  A read the version before B's
//	rt  A was committed before B began (real time)
//
// Snapshot isolation excludes a cycle unless it has two rw in a row (Cerone and Gotsman, Analysing
// Snapshot Isolation, 2016). With two, it is a write skew, which is allowed. The real time counts
// because a transaction gets its start timestamp after it has begun.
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
