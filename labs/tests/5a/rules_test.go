// Package stage5a_test grades exercise 5a: batching and pipelining.
//
// rules_test.go holds the handout's rules, and budget_test.go holds the tests that the slow version
// fails.
package stage5a_test

import "tinykv/internal/explain"

// The rules from handout 5a.
var (
	noDelay = explain.Rule{ID: "INV-5a.1",
		Says: "A batch contains whatever has arrived since the last Ready. No proposal waits for a tick or for more " +
			"proposals"}
	forwards = explain.Rule{
		ID: "INV-5a.2",
		Says: "A follower either forwards each proposal once, unchanged and in order, to the leader it knows of at " +
			"the time, or returns an error",
	}
	acks = explain.Rule{
		ID: "INV-5a.3",
		Says: "An acknowledgement waits for the write and carries the highest index and heartbeat round of the " +
			"acknowledgements it replaces. It replaces only acknowledgements from its own term",
	}
	commits = explain.Rule{ID: "INV-5a.4",
		Says: "Followers learn immediately that a configuration change is committed. The leader broadcasts its " +
			"commit index only after the index has advanced"}
	switches = explain.Rule{ID: "INV-5a.5",
		Says: "EagerAppend sends each proposal immediately. EagerCommit does the same for each new commit index"}
	window = explain.Rule{
		ID: "INV-5a.6",
		Says: "An append is in flight until its last entry is acknowledged. A full window accepts no appends, and an " +
			"empty one accepts any append",
	}
	recovers = explain.Rule{ID: "INV-5a.7",
		Says: "A heartbeat response frees one append from a full window, so replication resumes even if all its " +
			"appends were lost"}
	safety = explain.Rule{ID: "INV-5a.8",
		Says: "The cluster preserves Raft's guarantees, no matter what is lost, delayed or duplicated"}
)
