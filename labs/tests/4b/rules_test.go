// Package stage4b_test grades exercise 4b: transactions that commit in two phases, and reads that
// encounter their locks.
//
// Most tests are scripts in the notation of package kv/txn/scripttest. Each command that writes is
// sent twice, and the duplicate must not change anything.
package stage4b_test

import (
	"tinykv/internal/explain"
	"tinykv/labs/tests/script"
)

// The rules from handout 4b.
var (
	waits = explain.Rule{ID: "INV-4b.1",
		Says: "a read doesn't return a result while a transaction may still commit the key at or below the read's " +
			"timestamp"}
	passes = explain.Rule{ID: "INV-4b.2",
		Says: "a lock that can't change the result doesn't block a read"}
	conflicts = explain.Rule{ID: "INV-4b.3",
		Says: "if two transactions write the same key and overlap in time, at most one of them commits"}
	allOrNone = explain.Rule{ID: "INV-4b.4",
		Says: "a request locks either all of its keys or none"}
	visible = explain.Rule{ID: "INV-4b.5",
		Says: "a commit requires the transaction's locks, and turns them into versions at the commit timestamp"}
	stays = explain.Rule{ID: "INV-4b.6",
		Says: "committed stays committed, and rolled back stays rolled back, no matter what arrives late"}
	again = explain.Rule{ID: "INV-4b.7",
		Says: script.Idempotent.Says}
	notBelow = explain.Rule{ID: "INV-4b.8",
		Says: "a transaction never commits at or below a timestamp at which a reader has bypassed its locks"}
	insert = explain.Rule{ID: "INV-4b.9",
		Says: "an insert fails if the key has a value"}
	reported = explain.Rule{ID: "INV-4b.10",
		Says: "invalid requests and storage errors are reported, and change nothing"}
	isolated = explain.Rule{ID: "INV-4b.11",
		Says: "each transaction reads a single snapshot and loses no updates, even if messages are lost and " +
			"clients die"}
)
