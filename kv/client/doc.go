// Package client reads and writes a cluster. It finds the store that leads the region of a key, and
// keeps its region cache up to date from the region errors of the stores.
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
// A request carries the epoch of the cached region. If that is out of date, the store refuses the
// request and returns the change: epoch_not_match has the current regions, not_leader has the
// leader. So a request usually takes one round trip, and the client needs the scheduler only on a
// cache miss, or if no store serves the region. While the scheduler is slow or down, calls use
// outdated regions and addresses, which are refreshed in the background. If a leader hangs, the
// client switches to the next leader within a second after its election (hanging_leader.go).
//
// # Invariants
//
//  1. A call ends with its context, or after DefaultTimeout if that has no deadline. Until then
//     transient errors are retried.
//  2. A call on one key is atomic. A call on a batch or a range, such as a scan, is not atomic. It
//     is split by region, and a few parts at a time run in parallel. Other writes can come in
//     between, and after an error some parts may have been written.
//  3. A raw write is retried only if the previous attempt has certainly had no effect. Otherwise
//     the error is ErrUndetermined, since a second copy could overwrite what other clients wrote in
//     between. After any other error the write has not happened.
//  4. The cache, the classification of errors and the backoff do no I/O, and all randomness comes
//     from a seed.
//  5. After Close every call fails, and no goroutine and no connection is left.
//  6. A transaction is committed on all of its keys or on none, whichever process crashes. Unlike
//     raw writes, its commands may be sent twice.
//  7. The client keeps no slice of its caller after a call has returned, and none that it has given
//     to its caller. So the caller may change keys, values and the bounds of a scan.
//
// # Where to start
//
// The examples of [New], [Raw] and [Client.Run] show a connection, raw pairs and a transaction.
// Snapshot isolation allows write skew; Txn.LockAtCommit prevents it. For keys that many clients
// write, see RunOptions.
//
// # Compatibility
//
// The exported names of this package keep their meaning within version 1.x. So do region.Range and
// the errors of package txn, except for their field Lock. The hooks for tools and tests are exempt,
// with the types that only they show: [Client.Scheduler], [Client.Records], [Interceptor] and
// [Txn.CommitAndDie]. Of the other packages, only raft makes such a promise.
//
// # What it leaves out
//
// Stale reads, and a preference for nearby replicas: with Options.FollowerReads any follower may
// serve a read.
//
// A program can't import both this package and TiKV's kvproto, or TiKV's client: both register the
// same protobuf names, which protobuf refuses when the program starts.
package client
