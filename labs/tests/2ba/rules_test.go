// Package stage2ba_test grades exercise 2ba: persisting a Ready, from the raft log to the order of
// a turn's effects.
//
// This file holds the handout's rules. Package logtest drives a single raft log, and package
// storetest drives whole stores.
package stage2ba_test

import "tinykv/internal/explain"

// The rules from handout 2ba.
var (
	replaced = explain.Rule{ID: "INV-2ba.1",
		Says: "a log contains what was most recently appended. Replaced entries are removed from both memory and disk"}
	promises = explain.Rule{ID: "INV-2ba.2",
		Says: "a vote, an acknowledgement or a new term is sent only after it is durable"}
	restarts = explain.Rule{ID: "INV-2ba.3",
		Says: "a restarted store has the term, vote and entries it promised, and resumes from its commit index"}
	counted = explain.Rule{ID: "INV-2ba.4",
		Says: "a turn makes at most one log write, shared by all regions, and syncs it if and only if it contains " +
			"a promise"}
	ordered = explain.Rule{ID: "INV-2ba.5",
		Says: "a lease ends before messages are sent. Answers and views come after the data they describe"}
	concluded = explain.Rule{ID: "INV-2ba.6",
		Says: "after a turn, Raft is told once that its work is done. Any work this enables happens in the next turn"}
	addressed = explain.Rule{ID: "INV-2ba.7",
		Says: "a message carries its region, the region's epoch, its sender, and its receiver's store"}
	together = explain.Rule{ID: "INV-2ba.8",
		Says: "a cluster of these stores never loses an acknowledged write, no matter which stores crash between any " +
			"two effects"}
)

// Entry cache sizes.
const (
	large = 1 << 20 // holds all the entries in a test
	none  = 1       // too small for any entry
)

// recovered calls f and returns the value it panics with, or nil.
func recovered(f func()) (value any) {
	defer func() { value = recover() }()
	f()
	return nil
}
