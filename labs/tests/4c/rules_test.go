// Package stage4c_test grades exercise 4c: scans, and how clients resolve transactions left behind
// by dead clients.
//
// Most tests are scripts in the notation of package kv/txn/scripttest. Each command that writes is
// sent twice, and the duplicate must not change anything.
package stage4c_test

import "tinykv/internal/explain"

// The rules from handout 4c.
var (
	likeGet = explain.Rule{ID: "INV-4c.1",
		Says: "a scan returns the same pairs as reading each key individually, in scan order, and at most " +
			"Limit of them"}
	goesOn = explain.Rule{ID: "INV-4c.2",
		Says: "a locked key doesn't end a scan: the key is returned with its lock"}
	gone = explain.Rule{ID: "INV-4c.3",
		Says: "a rollback removes the transaction's locks and values, " +
			"and nothing that arrives later can bring them back"}
	stays = explain.Rule{ID: "INV-4c.4",
		Says: "a committed transaction can't be rolled back"}
	others = explain.Rule{ID: "INV-4c.5",
		Says: "ending a transaction doesn't affect other transactions"}
	primary = explain.Rule{ID: "INV-4c.6",
		Says: "the primary knows how a transaction ended"}
	alive = explain.Rule{ID: "INV-4c.7",
		Says: "other clients end a transaction only if its lock has expired or it has left no trace"}
	pushed = explain.Rule{ID: "INV-4c.8",
		Says: "a reader bypasses a lock once the transaction can only commit above the reader's timestamp"}
	async = explain.Rule{ID: "INV-4c.9",
		Says: "an async commit is decided by all of its keys, not by the primary alone"}
	reported = explain.Rule{ID: "INV-4c.10",
		Says: "invalid requests and storage errors are reported, and change nothing"}
	quick = explain.Rule{ID: "INV-4c.12",
		Says: "a rollback record points to the last change, so that readers can skip the record"}
	isolated = explain.Rule{ID: "INV-4c.11",
		Says: "each transaction reads a single snapshot and loses no updates, even if messages are lost and " +
			"clients die"}
)
