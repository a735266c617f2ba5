// Package storemodel is the generated test of the store's stages. It runs short random scripts on a
// cluster of package storetest, and compares every effect with the model of package regionmodel.
//
//	script.go, world.go        a case: draw the options, and run the events
//	events_*.go                the events: requests, faults, and what comes late or again
//	large.go                   one case in twenty: hundreds of requests or keys, or dozens of regions
//	node.go, check_*.go        what must hold after each effect, and whenever the stores are idle
//	finish.go, hibernate.go    end all faults, and demand progress
//
// Invariants:
//
//  1. The model learns the committed entries from the logs of the stores. It computes their effect
//     by itself.
//  2. Every injected message, snapshot or entry is one that Raft permits the sender, however
//     unlikely it is.
//  3. A check names the rules that demand it. All checks run in all stages, unless the slow version
//     of an optimization fails them.
//  4. A check that kv/sim makes, too, also names its invariant, with the name that it has there.
//
// It leaves out what needs a clock or megabytes: latencies, and limits in bytes. Package kv/sim has
// the long runs.
package storemodel
