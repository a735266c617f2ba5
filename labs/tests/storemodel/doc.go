// Package storemodel is the generated test of the store's stages. It runs short random scripts on a
// cluster of package storetest, and compares every effect with a model.
//
//	script.go    a case: draw the options, run the events, end all faults, demand progress
//	events.go    the alphabet: requests, faults, and messages, snapshots and commands that come late or again
//	large.go     one case in twenty: hundreds of requests or keys, or dozens of regions
//	history.go   the model: each region's state after each committed entry, computed without the stores' code
//	check.go     what must hold after each effect, and whenever the stores are idle
//
// Invariants:
//
//  1. The model learns the committed entries from the logs of the stores. It computes their effect
//     by itself.
//  2. Every injected message, snapshot or entry is one that Raft permits the sender, however
//     unlikely it is.
//  3. A check names the rules that demand it. All checks run in all stages, unless the slow version
//     of an optimization fails them.
//
// It leaves out what needs a clock or megabytes: latencies, and limits in bytes. Package kv/sim has
// the long runs.
package storemodel
