// Package stage4c_test grades exercise 4c: scans, and how other clients resolve the transactions of
// dead clients.
//
// Most tests are scripts in the notation of package kv/txn/scripttest. Each command that writes is
// sent twice, and the repetition must change nothing.
package stage4c_test

import "tinykv/internal/explain"

// The rules of the handout 4c.
var (
	likeGet = explain.Rule{ID: "INV-4c.1",
		Says: "a scan returns the pairs that reads of the single keys would return, in its direction, " +
			"at most limit of them"}
	goesOn = explain.Rule{ID: "INV-4c.2",
		Says: "a locked key doesn't end a scan: it is returned with its lock"}
	gone = explain.Rule{ID: "INV-4c.3",
		Says: "a rollback removes the transaction's locks and values, " +
			"and nothing that arrives later can bring them back"}
	stays = explain.Rule{ID: "INV-4c.4",
		Says: "a committed transaction can't be rolled back"}
	others = explain.Rule{ID: "INV-4c.5",
		Says: "ending a transaction doesn't affect other transactions"}
	primary = explain.Rule{ID: "INV-4c.6",
		Says: "the primary knows how a transaction has ended"}
	alive = explain.Rule{ID: "INV-4c.7",
		Says: "other clients end a transaction only if its lock has expired, or if it has left no trace"}
	pushed = explain.Rule{ID: "INV-4c.8",
		Says: "a reader bypasses a lock once the transaction can only commit above the reader's timestamp"}
	async = explain.Rule{ID: "INV-4c.9",
		Says: "an async commit is decided by all of its keys, not by the primary alone"}
	reported = explain.Rule{ID: "INV-4c.10",
		Says: "invalid requests and errors of the storage are reported, and change nothing"}
	quick = explain.Rule{ID: "INV-4c.12",
		Says: "a record of a rollback says where the last change is, so that readers can skip it"}
	isolated = explain.Rule{ID: "INV-4c.11",
		Says: "each transaction reads one snapshot and loses no update, even if messages are lost and clients die"}
)
