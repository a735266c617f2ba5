// Package txn implements the commands for distributed transactions, following Percolator and TiKV:
// snapshot isolation across many regions. The client coordinates its transaction and keeps no log
// of its own. If it dies, the next client to encounter its locks finishes its work.
//
// A command is a pure function from a snapshot and a request to a result and a batch. The server
// takes latches on the keys and writes the batch before other commands read them. A latch is an
// in-memory mutex for a key, not a transaction's lock.
//
//	request ──► server: latches ──► Snapshot ──► txn.Prewrite, Commit … ──► *engine.Batch ──► Write ──► response
//
// A transaction reads at its start timestamp and writes at its commit timestamp. One of its keys is
// the primary:
//
//	client                     store 1: key a, the primary        store 2: key b
//	start = 10
//	Prewrite a ──────────────► lock a                                                 first phase: all keys, in parallel
//	Prewrite b ──────────────────────────────────────────────────► lock b
//	commit = 15
//	Commit a ────────────────► lock a becomes version a@15                             this is the commit point
//	Commit b ────────────────────────────────────────────────────► b@15               second phase, in the background
//
// A reader at 20 that finds the lock on b can't tell what to read, so it asks the primary:
//
//	CheckStatus a ───────────► committed at 15 │ rolled back │ alive: wait │ expired: roll it back
//	Resolve b ───────────────────────────────────────────────────► b@15, or a rollback record
//
// # Invariants
//
//  1. A read at ts sees all writes of transactions that committed at or below ts, and none from
//     other transactions.
//  2. If two transactions write the same key and overlap in time, at most one commits.
//  3. A transaction is committed if and only if its primary is. The exception is an async commit
//     (fast_commit.go), which is committed as soon as all of its keys are locked.
//  4. Committed stays committed, and rolled back stays rolled back.
//  5. Any command may arrive twice, late, or after its opposite, such as a prewrite after the
//     rollback. A repeated command changes nothing.
//  6. A command writes one batch or nothing. Invalid input is an error and never causes a panic.
//  7. If garbage collection has removed a record that a command needs, the command fails. This
//     holds on every store that has applied the removal.
//
// The caller guarantees that no other command writes the keys from the snapshot until the write
// completes, that timestamps are unique and increasing, and that a commit timestamp is allocated
// after the last prewrite has succeeded.
//
// # Reading order
//
// get.go, prewrite.go, commit.go: a successful transaction. rollback.go, status.go, resolve.go:
// what other clients do with its locks. Then scan.go, gc.go, pessimistic.go, fast_commit.go,
// prewrite_extensions.go, timestamps.go and check_ts.go.
//
// # Example
//
//	result, batch, err := txn.Prewrite(snapshot, txn.PrewriteRequest{
//		Mutations: []txn.Mutation{{Op: txn.OpPut, Key: a, Value: one}}, Primary: a, StartTS: 10, TTL: 3000,
//	})
//	// write the batch, take the next snapshot
//	batch, err = txn.Commit(snapshot, [][]byte{a}, 10, 15)
//
// # What it leaves out
//
// Timestamp allocation, waiting and deadlock detection. Shared locks and flashback.
package txn
