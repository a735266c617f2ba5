// Package stage5b_test grades exercise 5b: parallel leader append.
//
// rules_test.go holds the handout's rules, and budget_test.go holds the tests that the slow version
// fails.
package stage5b_test

import "tinykv/internal/explain"

// The rules from handout 5b.
var (
	once = explain.Rule{ID: "INV-5b.1",
		Says: "Each message is sent once, as immediate or as deferred, with its sender and the term that its " +
			"type needs"}
	promises = explain.Rule{ID: "INV-5b.2",
		Says: "Votes and acknowledgements wait for the write. So do all messages of a term that isn't durable"}
	counts = explain.Rule{ID: "INV-5b.3",
		Says: "A leader counts its own copy of an entry only when it is durable, " +
			"and only while it is the leader and has a vote"}
	commits = explain.Rule{ID: "INV-5b.4",
		Says: "The completion of the leader's write counts as an acknowledgement: it can commit entries"}
	replaced = explain.Rule{ID: "INV-5b.5",
		Says: "A write makes only its own entries durable, and only if they are still in the log"}
	safety = explain.Rule{ID: "INV-5b.6",
		Says: "The cluster preserves Raft's guarantees, even if nodes crash between sending and writing"}
)
