// Package regionmodel is the model of regions: what each committed entry does to a region's range,
// epoch, members and pairs. It computes this without the code of the store, so that a test can
// compare every replica with it.
//
//	a store applies an entry ──► Model.Apply ──► History: one State for each entry
//	                                                  │
//	a store's record and pairs ──► CheckRecord, CheckPairs ──► nil, or a Violation
//
// The first store that applies an entry defines the entry. The model checks that the entry is
// possible, and that all other stores apply the same one. It also knows what stores have told
// others: the leader and the votes of each term, the Promise of a message, and the Outcome of a
// write.
//
// Two generators use it: kv/sim for long runs in virtual time, and labs/tests/storemodel for short
// scripts. A Violation names its invariant. The page of kv/sim lists the names for both.
//
// # Invariants
//
//  1. The live regions partition the key space, because a split or merge that is impossible is a
//     Violation.
//  2. A State never changes, except for the order of its peers (CheckRecord).
//  3. The model reads no disk and has no clock. Its caller decides when a store must match it.
package regionmodel
