// Package txntest runs the real transaction client against the real commands, in a single thread
// and from a single seed, and checks snapshot isolation. It doesn't use Raft, so a seed runs in
// milliseconds.
//
//	clients            run transactions with package percolator; they may crash or pause
//	   ▼
//	network            loses, delays and duplicates requests; loses responses
//	   ▼
//	a region's leader  runs the command with txn.Timestamps and package txn, or fails
//	   ▼
//	engine             takes the command's batch; all stores share it
//	   ▼
//	history            records each commit in the batch
//
// Package txncluster turns a client's calls into requests, and network.go delivers them.
//
// Each client is a coroutine. Regions split and merge, leaders change, and stores restart and
// forget their timestamps. An additional client, the collector, resolves old locks and collects
// garbage. It usually picks a safe point close to some transaction's start or commit, and announces
// it to only some of the stores.
//
// Clients also send what only TiKV's client sends: inserts, keys that are checked for absence but
// not written, unlocked keys in pessimistic transactions, lock requests without Force, and fast
// commits (async or one-phase) without a new timestamp ([Options.CausalCommits]). Requests that
// encounter locks wait in the stores (package lockwait).
//
// Each seed enables only some of these faults and features, and picks its own rates (swarm.go). A
// bug may need a particular combination of them, and another fault or feature often masks it (Groce
// et al., "Swarm Testing", 2012).
//
// # Invariants that are checked
//
// After each command:
//
//	overwritten    a commit record is never replaced by another transaction's record
//	too old        a read below a collection's safe point fails
//	safe point     once there is a safe point, nothing commits at or below it
//	errors         a command returns only documented errors
//
// At the end:
//
//	snapshot       a read at ts returns the newest value that was committed at or below ts
//	atomic         a transaction is committed on all of its keys at one timestamp, or on none
//	lost update    no transaction commits a key between another writer's read and commit of that key
//	acknowledged   what a client was told about its transaction is true, and transactions that begin afterwards see it
//	locks          all remaining locks can be resolved
//
// # What it leaves out
//
// Commands run one at a time, so there are no latches. Only deadlocks within a store are detected.
// All stores share their data; package sim covers replication.
//
// The first open risk in doc/architecture/fault-model.md doesn't arise here, because a check-only
// key is always in the same request as the primary. In a separate request, the check would be
// unsafe with async commit, no matter what the store does.
package txntest
