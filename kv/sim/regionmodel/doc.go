// Package regionmodel models regions: what each committed entry does to a region's range, epoch,
// members and pairs. It computes this without using the store's code, so that a test can compare
// every replica against it.
//
//	a store applies an entry ──► Model.Apply ──► History: one State for each entry
//	                                                  │
//	a store's record and pairs ──► CheckRecord, CheckPairs ──► nil, or a Violation
//
// The model learns each entry from the first store that applies it. It checks that the entry is
// possible and that all other stores apply the same entry. It also records what stores have told
// each other and their clients: each term's leader and votes, the Promise of a message, and the
// Outcome of a write.
//
// Two random test generators use the model: kv/sim for long runs in virtual time, and
// labs/tests/storemodel for short scripts. A Violation names the broken invariant. The kv/sim
// package comment lists the names for both generators.
//
// # Invariants
//
//  1. The live regions partition the key space, because an impossible split or merge is a
//     Violation.
//  2. A State never changes, except for the order of its peers (CheckRecord).
//  3. The model does not read from disk and has no clock. Its caller decides when a store must
//     match it.
package regionmodel
