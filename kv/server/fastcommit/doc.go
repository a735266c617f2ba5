// Package fastcommit makes reads wait for in-progress async and one-phase commits. Such a commit
// gets its timestamp from the store, and that timestamp must be above every read that missed the
// transaction. maxReadTS is the highest read timestamp the store has seen.
//
//	reader at 30                          prewrite
//	1. maxReadTS = 30                     1. announce the keys
//	2. wait for the announced keys        2. commit timestamp = maxReadTS + 1
//	3. snapshot                           3. write, and withdraw the keys
//
// If the reader's step 1 comes before the prewrite's step 2, the commit is above 30. Otherwise the
// reader waits at its step 2 until the prewrite is in its snapshot.
//
// txn.Timestamps tracks maxReadTS and chooses the commit timestamp. This package decides which
// reads wait. Both the server and the cluster simulator use it.
//
// # Invariants
//
//  1. A read waits for every commit in its region that was announced before it and has a key in the
//     read's span.
//  2. A read never waits for a commit announced later, and a commit never waits for a read.
package fastcommit
