// Package stage5e_test grades exercise 5e: hibernation.
//
// rules_test.go holds the rules of the handout, and budget_test.go the tests that the slow version
// fails.
package stage5e_test

import "tinykv/internal/explain"

// The rules of the handout 5e.
var (
	onlyIdle = explain.Rule{ID: "INV-5e.1",
		Says: "Only a leader begins a hibernation, after HibernateTicks without a request or a new entry"}
	members = explain.Rule{ID: "INV-5e.2",
		Says: "A leader hibernates only if every member responds and has its whole log. " +
			"An optional exception is a member whose store is down, if Replica.canHibernateWithout allows it"}
	unfinished = explain.Rule{ID: "INV-5e.3",
		Says: "A leader doesn't hibernate while it has work that only ticks finish"}
	follows = explain.Rule{ID: "INV-5e.4",
		Says: "A follower hibernates only after the last append of its current leader, " +
			"with exactly that leader's log and nothing to do"}
	wakes = explain.Rule{ID: "INV-5e.5",
		Says: "A request or an unexpected message wakes a peer. Then it behaves as if it had never hibernated"}
	clock = explain.Rule{
		ID: "INV-5e.6",
		Says: "Time passes during hibernation: a lease ends when it would have ended, " +
			"and a follower's timeout runs from the last sign of life",
	}
	failover = explain.Rule{
		ID: "INV-5e.7",
		Says: "A store sends heartbeats for its hibernating leaders. " +
			"Their followers wake up when it restarts or is silent for an election timeout",
	}
	safety = explain.Rule{ID: "INV-5e.8",
		Says: "Whatever fails, clients see what a single copy of the data could have shown, " +
			"and a quorum makes progress"}
)
