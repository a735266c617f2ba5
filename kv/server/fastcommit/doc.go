// Package fastcommit makes reads wait for async and one-phase commits that are in progress. Such a
// commit gets its timestamp from the store, and that timestamp must be above all reads that have
// missed the transaction. maxReadTS is the highest timestamp of the reads that the store has seen.
//
//	reader at 30                          prewrite
//	1. maxReadTS = 30                     1. announce the keys
//	2. wait for the announced keys        2. commit timestamp = maxReadTS + 1
//	3. snapshot                           3. write, and withdraw the keys
//
// If the reader's step 1 comes before the prewrite's step 2, the commit is above 30. Otherwise the
// reader waits at its step 2 until the prewrite is in its snapshot.
//
// txn.Timestamps keeps maxReadTS and chooses the commit timestamp. This package decides which reads
// wait. The server and the simulator of clusters both use it.
//
// # Invariants
//
//  1. A read waits for each commit of its region that was announced before it and has a key in the
//     read's span.
//  2. A read waits for no commit that is announced later, and a commit waits for no read.
package fastcommit
