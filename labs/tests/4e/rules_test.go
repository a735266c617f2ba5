// Package stage4e_test grades exercise 4e: pessimistic locks, the queue in which requests wait for
// them, and deadlocks.
//
// Most tests are scripts in the protocol's own words. Package scripttest has the commands on keys,
// and harness_test.go has the commands on a queue.
package stage4e_test

import "tinykv/internal/explain"

// The rules of the handout 4e.
var (
	exclusive = explain.Rule{ID: "INV-4e.1",
		Says: "a key has one lock, and a transaction that holds it can commit the key"}
	newest = explain.Rule{ID: "INV-4e.2",
		Says: "a transaction gets a lock only together with the newest value of the key"}
	ended = explain.Rule{ID: "INV-4e.3",
		Says: "a request that is late or duplicated brings back no lock, and takes nothing from a newer lock"}
	released = explain.Rule{ID: "INV-4e.4",
		Says: "a release removes the pessimistic locks that it names, and nothing else"}
	byRank = explain.Rule{ID: "INV-4e.5",
		Says: "a released lock wakes one request, the one of the lowest rank, and is reserved for it"}
	passedOn = explain.Rule{ID: "INV-4e.6",
		Says: "a released lock is never forgotten: if the woken request leaves without it, the next one is woken"}
	cycles = explain.Rule{ID: "INV-4e.7",
		Says: "a request is rejected if and only if its wait would close a cycle, and the error has that cycle"}
	follows = explain.Rule{ID: "INV-4e.8",
		Says: "a request waits for the transaction that has the key now, until it leaves the queue"}
	reported = explain.Rule{ID: "INV-4e.9",
		Says: "invalid requests and errors of the storage are reported, and change nothing"}
	isolated = explain.Rule{ID: "INV-4e.10",
		Says: "every transaction ends, and no update is lost, in whatever order transactions lock their keys"}
)
