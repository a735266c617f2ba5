// Package storemodel is the property-based test for the store's stages. It runs short random
// scripts on a storetest cluster and compares every effect with the model in package regionmodel.
//
//	script.go, world.go        a case: draw the options and run the events
//	events_*.go                the events: requests, faults, and late or repeated arrivals
//	large.go                   one case in twenty: hundreds of requests or keys, or dozens of regions
//	node.go, check_*.go        what must hold after each effect, and whenever the stores are idle
//	finish.go, hibernate.go    end all faults and require progress
//
// Invariants:
//
//  1. The model learns the committed entries from the stores' logs but computes their effect
//     itself.
//  2. Every injected message, snapshot or entry, however unlikely, is one that Raft allows the
//     sender to produce.
//  3. Each check names the handout rules that are broken if it fails: "2ba.2" stands for INV-2ba.2.
//     All checks run in all stages, except those that an optimization's slow version would fail.
//  4. If package kv/sim makes the same check, a failure also includes that invariant's name.
//
// The package doesn't check latencies or byte limits, which would need a clock or megabytes of
// data. The long runs are in package kv/sim.
package storemodel
