// Package stage5a_test grades exercise 5a: batching and pipelining.
//
// rules_test.go holds the rules of the handout, and budget_test.go the tests that the slow version
// fails.
package stage5a_test

import "tinykv/internal/explain"

// The rules of the handout 5a.
var (
	noDelay = explain.Rule{ID: "INV-5a.1",
		Says: "A batch holds what has arrived since the last Ready. No proposal waits for a tick or for more proposals"}
	forwards = explain.Rule{
		ID: "INV-5a.2",
		Says: "A follower forwards each proposal once, unchanged and in order, " +
			"to the leader that it knows at that time, or it returns an error",
	}
	acks = explain.Rule{
		ID: "INV-5a.3",
		Says: "An acknowledgement waits for the write, and has the highest index and heartbeat round of the " +
			"acknowledgements that it replaces. It replaces only acknowledgements of its own term",
	}
	commits = explain.Rule{ID: "INV-5a.4",
		Says: "Followers learn immediately that a configuration change is committed. " +
			"The leader broadcasts its commit index only after it has advanced"}
	switches = explain.Rule{ID: "INV-5a.5",
		Says: "EagerAppend sends each proposal immediately, and EagerCommit each new commit index"}
	window = explain.Rule{
		ID: "INV-5a.6",
		Says: "An append is in flight until its last entry is acknowledged. A full window admits no append, " +
			"and an empty one admits any",
	}
	recovers = explain.Rule{ID: "INV-5a.7",
		Says: "A heartbeat response frees one append of a full window, " +
			"so replication continues after all of them were lost"}
	safety = explain.Rule{ID: "INV-5a.8",
		Says: "The cluster preserves Raft's guarantees, whatever is lost, late or duplicated"}
)
