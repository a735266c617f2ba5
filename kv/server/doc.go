// Package server speaks TiKV's protocol: it takes requests over gRPC, reads or writes a Storage,
// and answers. Packages raw and txn decide what the commands do.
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
// A handler is a method with the name of its call in tikvpb.Tikv. Begin reading with raw_read.go,
// then execute.go. For transactions, txn_execute.go has the steps of every write and of every read.
// import.go and backup.go have two more services, for TiDB's tools. Their calls write or read many
// batches, and translate their own errors.
//
// # Invariants
//
//  1. An acknowledged write is durable. A write that failed has not happened, unless its error says
//     that it is undetermined.
//  2. A request reads one snapshot and writes one batch.
//  3. No other request writes the keys of a compare-and-swap or of a transaction's command between
//     its read and its write. Latches exclude requests to this process. Requests to other leaders
//     are excluded because the write fails if the Raft term has changed since the snapshot.
//  4. Each request of a BatchCommands frame gets one response, unless the stream ends. The response
//     has the request's id, and the type that belongs to the request. It has no type if the store
//     withholds the outcome of a commit from TiKV's client (errors.go).
//  5. All errors are translated in errors.go.
//  6. No request makes a handler panic. A panic is a broken invariant: it ends the process.
//  7. Requests in progress, messages, and the memory for responses are bounded. Only large reads
//     wait for memory. After the wait they continue where they stopped.
//  8. A request that waits for the lock of a transaction holds no latch, and its wait is bounded.
//
// # What it leaves out
//
// Pipelined transactions, shared locks and sampling scans. A request for one of the first two gets
// an error that names the feature. Only leaders serve stale reads.
//
// Users and permissions. With TLS (package security), every client with a valid certificate may do
// everything.
package server
