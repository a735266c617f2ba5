// Package client reads from and writes to a cluster. It finds the store that leads a key's region,
// and uses the stores' region errors to keep its region cache up to date.
//
//	Raw.Get, Put, Scan ...      Txn.Get, Set, Commit ...: package percolator decides what to send
//	      │ one key, or many that are grouped by region
//	      ▼
//	   routing ───► region cache ──────miss──► scheduler
//	      │              ▲
//	      │              │ a region error corrects the cache (see classify)
//	      ▼              │
//	   one attempt ──────┘     after a transient error: backoff, then routing again, until the context ends
//	      │
//	      ▼
//	   transport: unary calls, or frames of a BatchCommands stream
//
// A request carries the epoch of the cached region. If that is out of date, the store rejects the
// request and reports what changed: epoch_not_match contains the current regions, and not_leader
// names the leader. So a request usually takes one round trip, and the client needs the scheduler
// only on a cache miss or if no store serves the region. While the scheduler is slow or down, calls
// use outdated regions and addresses, which are refreshed in the background. If a leader hangs, the
// client switches to the next leader within a second of its election (hanging_leader.go).
//
// # Invariants
//
//  1. A call ends when its context does, or after DefaultTimeout if the context has no deadline.
//     Until then, transient errors are retried.
//  2. A single-key call is atomic. A call on a batch or a range, such as a scan, is not. It is
//     split by region, and the parts run in parallel, a few at a time. Other writes can interleave
//     with them, and after an error some parts may have been written.
//  3. A raw write is retried only if the previous attempt definitely had no effect. Otherwise the
//     call returns ErrUndetermined, since a second copy could overwrite what other clients wrote in
//     the meantime. Any other error means that the write didn't happen.
//  4. The cache, error classification and backoff do no I/O, and all randomness comes from a seed.
//  5. After Close, every call fails, and no goroutines or connections remain.
//  6. A transaction commits on all of its keys or on none, no matter which process crashes. Unlike
//     raw writes, its commands may be sent twice.
//  7. Once a call has returned, the client doesn't retain any slice that it received from the
//     caller or gave to the caller. So the caller may modify keys, values and scan bounds.
//  8. No sequence of calls on a Txn loses an update. If a transaction reads a key, writes or locks
//     it, and commits, no other transaction has changed the key in between.
//
// # Lock before you read
//
// As in PostgreSQL's REPEATABLE READ, locking a key that may have changed since the transaction
// read it is a conflict, and Run retries. The client can't tell whether the program still relies on
// the old value. So a program that reads a key, locks it and reads it again is correct, but under
// contention it needs about twice as many attempts as one that locks first. See [Txn.LockKeys].
//
// # What a scan costs
//
// All starts with a page of 8 pairs, and its pages grow to about 2 MiB, so stopping early is cheap.
// A transaction's scan begins after the deleted keys that an earlier one has passed before its
// first pair. It still fetches the keys that the transaction has deleted between its pairs, and the
// store steps over the keys that earlier transactions have deleted, until garbage collection.
//
// # Where to start
//
// The examples for [New], [Raw] and [Client.Run] show how to connect, use raw pairs and run a
// transaction. Snapshot isolation allows write skew; Txn.LockAtCommit prevents it. For keys that
// many clients write, see RunOptions.
//
// # Compatibility
//
// This package's exported names keep their meaning throughout version 1.x. So do region.Range and
// the errors in package txn, except for their Lock field. The hooks for tools and tests are exempt,
// as are the types that only they expose: [Client.Scheduler], [Client.Records], [Interceptor] and
// [Txn.CommitAndDie]. The only other package that makes such a promise is raft.
//
// # What it leaves out
//
// Stale reads and a preference for nearby replicas: with Options.FollowerReads, any follower may
// serve a read.
//
// A program can't import this package together with TiKV's kvproto or TiKV's client: they register
// the same protobuf names, which protobuf rejects at startup.
package client
