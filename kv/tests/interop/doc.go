// Package interop runs programs that were written for TiKV, unmodified, against our servers. The
// code of the exercises serves the same protocol, so these tests also show what a student's own
// store can do.
//
//	rawkv of client-go ─┐                       ┌────────── tinykv serve ──────────┐
//	go-ycsb ────────────┼── gRPC, TiKV's own ──▶│ scheduler (pdpb.PD)              │
//	PD's own client ────┘   messages            │ store (tikvpb.Tikv) ── an engine │
//	                                            └──────────────────────────────────┘
//
// Instead of this single process, many tests start a scheduler and three stores. Package guard
// compares our .proto files with TiKV's, number by number.
//
// This is a module of its own, so that users of the servers don't download a client's dependencies.
// One process can't link two sets of protobuf messages with the same names. So this module links
// only TiKV's messages, and starts our servers as separate processes (package launcher).
//
// The tests take a few minutes:
//
//	cd kv/tests/interop
//	go test -count=1 ./...
//
// Add -short for a smaller benchmark, or -v to see the names of the operations and the client's
// log. "go run ./ycsb" runs the full benchmark and prints its figures; see its -help.
//
// # Invariants
//
//  1. The clients are the published versions, without patches, and without options that make it
//     easier for the server.
//  2. Each test starts its own servers on free ports and in a temporary directory, and removes
//     everything.
//  3. Every wait has a limit, and a failure prints the end of the server's log.
//  4. Tests compare answers. The absence of an error isn't enough.
package interop
