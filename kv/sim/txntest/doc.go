// Package txntest runs the real transaction client against the real commands, in one thread and
// from one seed, and checks snapshot isolation. It has no Raft, so a seed takes milliseconds.
//
//	clients            run transactions with package percolator; they may crash or pause
//	   ▼
//	network            loses, delays and repeats requests; loses responses
//	   ▼
//	a region's leader  runs the command with txn.Timestamps and package txn, or fails
//	   ▼
//	engine             takes the command's batch; all stores share it
//	   ▼
//	history            records each commit in the batch
//
// Package txncluster turns the calls of a client into requests, and network.go carries them.
//
// Each client is a coroutine. Regions split and merge, leaders change, and stores restart and
// forget their timestamps. One more client, the collector, ends old locks and collects garbage. It
// mostly chooses a safe point next to the start or the commit of some transaction, and it tells
// only some of the stores about the safe point.
//
// Clients also send what only TiKV's client sends: inserts, keys that are not written but only
// checked for having no value, unlocked keys in pessimistic transactions, lock requests without
// Force, and fast commits (async or in one phase) without a new timestamp
// ([Options.CausalCommits]). Requests that meet locks wait in the stores (package lockwait).
//
// Each seed turns on only some of these faults and features, at rates of its own (swarm.go). A bug
// may need a certain combination of them, and another fault or feature often prevents the bug from
// showing (Groce et al., "Swarm Testing", 2012).
//
// # Invariants that are checked
//
// After each command:
//
//	overwritten    a commit record is never replaced by a record of another transaction
//	too old        a read below the safe point of a collection fails
//	safe point     once there is a safe point, nothing commits at or below it
//	errors         a command returns documented errors only
//
// At the end:
//
//	snapshot       a read at ts returns the newest value that was committed at or below ts
//	atomic         a transaction is committed on all of its keys at one timestamp, or on none
//	lost update    no transaction commits a key between another writer's read and commit of that key
//	acknowledged   what a client was told about its transaction is true, and transactions that begin afterwards see it
//	locks          all locks that are left can be resolved
//
// # What it leaves out
//
// Commands run one at a time, so there are no latches. Only deadlocks within a store are found. All
// stores share their data: package sim has the replicas.
//
// The first open risk of doc/architecture/fault-model.md doesn't occur here, because a key that is
// only checked is always in the same request as the primary. In a request of its own the check
// would be unsafe with async commit, whatever the store does.
package txntest
