// Package stage5c_test grades exercise 5c: batched read index and follower reads.
//
// rules_test.go holds the handout's rules, and budget_test.go holds the tests that the slow version
// fails.
package stage5c_test

import "tinykv/internal/explain"

// The rules from handout 5c.
var (
	oneAnswer = explain.Rule{ID: "INV-5c.1",
		Says: "Each read gets one read index. If no message is lost, this doesn't require a tick"}
	index = explain.Rule{ID: "INV-5c.2",
		Says: "The read index is the leader's commit index, once the leader has committed an entry from its own term"}
	later = explain.Rule{ID: "INV-5c.3",
		Says: "A read can be answered only by a batch that began after the read arrived. Without a lease, the same " +
			"holds for a round"}
	fresh = explain.Rule{ID: "INV-5c.4",
		Says: "On any replica, a read sees every write that was acknowledged or read before the read began"}
	refusals = explain.Rule{ID: "INV-5c.5",
		Says: "A follower checks the request and the limit just as a leader does. A leader treats a follower read " +
			"like any other read"}
	ends = explain.Rule{ID: "INV-5c.6",
		Says: "A pending follower read fails when the term ends, when the peer has no known leader, " +
			"and when the peer may lose its keys"}
	lease = explain.Rule{
		ID: "INV-5c.7",
		Says: "In a term with follower reads, the leader has no lease while it has committed more than it " +
			"has applied. Otherwise it keeps its lease",
	}
)
