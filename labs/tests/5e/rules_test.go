// Package stage5e_test grades exercise 5e: hibernation.
//
// rules_test.go holds the handout's rules, and budget_test.go holds the tests that the slow version
// fails.
package stage5e_test

import "tinykv/internal/explain"

// The rules from handout 5e.
var (
	onlyIdle = explain.Rule{ID: "INV-5e.1",
		Says: "Only a leader initiates hibernation, after HibernateTicks without a request or a new entry"}
	members = explain.Rule{ID: "INV-5e.2",
		Says: "A leader hibernates only if every member is responding and has the leader's whole log. It may make an " +
			"exception for a member whose store is down, if Replica.canHibernateWithout allows it"}
	unfinished = explain.Rule{ID: "INV-5e.3",
		Says: "A leader doesn't hibernate while it has work that only ticks can finish"}
	follows = explain.Rule{ID: "INV-5e.4",
		Says: "A follower hibernates only after the last append from its current leader, with exactly that leader's " +
			"log and nothing left to do"}
	wakes = explain.Rule{ID: "INV-5e.5",
		Says: "A request or an unexpected message wakes a peer, which then behaves as if it had never hibernated"}
	clock = explain.Rule{
		ID: "INV-5e.6",
		Says: "Time passes during hibernation: a lease expires when it normally would, and a follower's timeout runs " +
			"from the last sign of life",
	}
	failover = explain.Rule{
		ID: "INV-5e.7",
		Says: "A store sends heartbeats for its hibernating leaders. " +
			"Their followers wake up when it restarts or is silent for an election timeout",
	}
	safety = explain.Rule{ID: "INV-5e.8",
		Says: "No matter what fails, clients see what a single copy of the data could have shown, and a quorum makes " +
			"progress"}
)
