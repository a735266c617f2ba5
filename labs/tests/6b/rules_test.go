// Package stage6b_test grades exercise 6b: Percolator from an empty package.
//
// The tests know nothing about the requests or the data layout in the engine. They decide which
// requests arrive when, and observe what transactions return.
package stage6b_test

import "tinykv/internal/explain"

// The rules from handout 6b.
var (
	snapshot = explain.Rule{ID: "INV-6b.1",
		Says: "a transaction reads its own writes, and otherwise the newest commit at or below its start timestamp"}
	conflicts = explain.Rule{ID: "INV-6b.2",
		Says: "if two transactions write the same key and overlap in time, at most one commits"}
	atomic = explain.Rule{ID: "INV-6b.3",
		Says: "a transaction commits on all of its keys at one timestamp or on none, no matter what is lost or " +
			"delayed or when its client dies"}
	truthful = explain.Rule{ID: "INV-6b.4",
		Says: "the result of Commit is accurate, and it is ErrUndetermined only if a request got no reply"}
	alive = explain.Rule{ID: "INV-6b.5",
		Says: "a transaction is not rolled back by others within LockTTL of its start"}
	progress = explain.Rule{ID: "INV-6b.6",
		Says: "a call fails or waits only for a reason: a conflict, a live transaction's lock, or a missing reply"}
	reported = explain.Rule{ID: "INV-6b.7",
		Says: "Execute returns any errors from its snapshot"}
	repeatable = explain.Rule{ID: "INV-6b.8",
		Says: "given the same replies, the same calls produce the same requests"}
	isolated = explain.Rule{ID: "INV-6b.9",
		Says: "concurrent transactions maintain snapshot isolation, however their requests are ordered"}
)
