// Package percolator is the client side of distributed transactions: two-phase commit, and how a
// client handles other transactions' locks (Percolator §2.2). Package txn is the store side.
//
//	Transaction                               Cluster
//	Set, Delete ───► writes, in memory
//	Get, Scan   ──────────────────────► BatchGet, Scan at the start timestamp ─┐
//	LockKeys    ──────────────────────► LockKeys ──────────────────────────────┤
//	Commit      ──┬───────────────────► Prewrite all keys ─────────────────────┴─► may meet a lock
//	              ├───────────────────► Timestamp
//	              └───────────────────► CommitPrimary: committed
//	Finish      ──────────────────────► Commit the other keys
//
// A request may encounter another transaction's lock. The client then looks up that transaction's
// status at its primary key. Depending on the status, the client commits or rolls back the lock,
// reads past it, or waits.
//
// The package has no goroutines, clock or connections: a [Cluster] provides them. Package client
// implements Cluster on real stores. Package txncluster implements it on simulated stores, with
// lost messages and clients that may die at any call.
//
// # Invariants
//
//  1. All reads are at the start timestamp. Exceptions: the transaction sees its own writes, and
//     for a key it has locked, it sees the value as of when it took the lock. LockFirst takes a
//     later snapshot.
//  2. The primary is committed after all keys are prewritten, and before any other key is
//     committed. In a rollback, the primary also goes first.
//  3. Commit returns nil only if the transaction is committed. It returns [ErrUndetermined] only if
//     the outcome is unknown. Any other error means the transaction is not committed and never will
//     be.
//  4. If a transaction's outcome is unknown, its keys are left alone: the next client to encounter
//     its locks decides the outcome.
//  5. A lock never hides a lost update: Commit fails if a locked key may have changed since a read
//     that the caller has recorded.
//
// # Reading order
//
// cluster.go, transaction.go, commit.go, resolve.go, lock.go, reads.go, lock_first.go, doubt.go.
package percolator
