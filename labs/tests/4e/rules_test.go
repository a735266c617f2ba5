// Package stage4e_test grades exercise 4e: pessimistic locks, the queue where requests wait for
// them, and deadlocks.
//
// Most tests are scripts written in the protocol's own terms. Package scripttest defines the
// commands on keys, and harness_test.go defines the queue commands.
package stage4e_test

import "tinykv/internal/explain"

// The rules from handout 4e.
var (
	exclusive = explain.Rule{ID: "INV-4e.1",
		Says: "a key has only one lock, and the transaction that holds it can commit the key"}
	newest = explain.Rule{ID: "INV-4e.2",
		Says: "a transaction never acquires a lock without getting the key's newest value"}
	ended = explain.Rule{ID: "INV-4e.3",
		Says: "a late or duplicate request never brings a lock back or takes anything away from a newer lock"}
	released = explain.Rule{ID: "INV-4e.4",
		Says: "a release removes the pessimistic locks it specifies, and nothing else"}
	byRank = explain.Rule{ID: "INV-4e.5",
		Says: "a released lock wakes one request, the one with the lowest rank, and is reserved for it"}
	passedOn = explain.Rule{ID: "INV-4e.6",
		Says: "a released lock is never forgotten: if the woken request leaves without it, the next one is woken"}
	cycles = explain.Rule{ID: "INV-4e.7",
		Says: "a request is rejected if and only if its wait would close a cycle, and the error contains that cycle"}
	follows = explain.Rule{ID: "INV-4e.8",
		Says: "until it leaves the queue, a request waits for the transaction that currently holds the key"}
	reported = explain.Rule{ID: "INV-4e.9",
		Says: "invalid requests and storage errors are reported and change nothing"}
	isolated = explain.Rule{ID: "INV-4e.10",
		Says: "every transaction finishes and no update is lost, regardless of the order in which transactions lock " +
			"their keys"}
)
