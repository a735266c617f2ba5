// Package server speaks TiKV's protocol: it receives requests over gRPC, reads or writes a Storage,
// and responds. Packages raw and txn define what the commands do.
//
//	unary call ───────────────────────────┐
//	                                      ├─► serve (limits, errors) ─► handler ─► one of these ─► response
//	BatchCommands ─► request of a frame ──┘
//
//	read ─────────────► Storage.Snapshot ─► raw.Get, Scan …
//	write ────────────► raw.Put … ─► latches ─► Storage.Write
//	readModifyWrite ──► latches ─► Snapshot ─► raw.CompareAndSwap ─► Write
//	query ────────────► wait for async and one-phase commits ─► Snapshot ─► txn.Scan …
//	execute ──────────► latches ─► Snapshot ─► txn.Prewrite … ─► Write
//
// On replicated storage, a frame's point gets for one region share a snapshot, and its small puts
// share a write (batch_job.go).
//
// A handler is a method named after its RPC in tikvpb.Tikv. Start with raw_read.go, then read
// execute.go. For transactions, txn_execute.go has the steps of every read and write. import.go and
// backup.go implement two more services, for TiDB's tools. Their RPCs read or write many batches
// and translate their own errors.
//
// # Invariants
//
//  1. An acknowledged write is durable. A failed write has no effect, unless its error says that it
//     is undetermined.
//  2. A request reads one snapshot and writes one batch, unless it waits for a lock or does bulk
//     work, such as resolving a transaction's locks.
//  3. No other request writes the keys of a compare-and-swap or a transactional command between
//     that operation's read and its write. Latches exclude requests sent to this process. Requests
//     sent to other leaders are excluded because the write fails if the Raft term has changed since
//     the snapshot.
//  4. Each request in a BatchCommands frame gets one response, unless the stream ends. The response
//     has the request's id and the matching type. It has no type, or is not sent, if the store
//     withholds the outcome of a commit from TiKV's client (errors.go).
//  5. All errors are translated in errors.go.
//  6. No request makes a handler panic. A panic means a broken invariant and terminates the
//     process.
//  7. In-flight requests, messages, and response memory are all bounded. Only large reads wait for
//     memory. After waiting, they resume where they stopped.
//  8. A request waiting for a transaction's lock holds no latches, and its wait is bounded.
//
// # What it leaves out
//
// Pipelined transactions, shared locks and sampling scans. A request for either of the first two
// gets an error that names the feature. Only leaders serve stale reads.
//
// Users and permissions. With TLS (package security), any client with a valid certificate has full
// access.
package server
