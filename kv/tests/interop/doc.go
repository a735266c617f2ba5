// Package interop runs unmodified programs written for TiKV against our servers. The exercise code
// serves the same protocol, so these tests also show what a student's own store can do.
//
//	rawkv of client-go ─┐                       ┌────────── tinykv serve ──────────┐
//	go-ycsb ────────────┼── gRPC, TiKV's own ──▶│ scheduler (pdpb.PD)              │
//	PD's own client ────┘   messages            │ store (tikvpb.Tikv) ── an engine │
//	                                            └──────────────────────────────────┘
//
// Many tests start a scheduler and three stores instead of this single process. Package guard
// compares our .proto files with TiKV's, number by number.
//
// This is a separate module so that users of the servers don't have to download a client's
// dependencies. A process can't link two sets of protobuf messages with the same names, so this
// module links only TiKV's messages and starts our servers as separate processes (package
// launcher).
//
// The tests take a few minutes:
//
//	cd kv/tests/interop
//	go test -count=1 ./...
//
// Add -short for a smaller benchmark, or -v to see the operation names and the client's log. "go
// run ./ycsb" runs the full benchmark and prints the results; see its -help.
//
// # Invariants
//
//  1. The clients are the published versions, with no patches and no options that make the server's
//     job easier.
//  2. Each test starts its own servers on free ports in a temporary directory and cleans up
//     everything.
//  3. Every wait has a timeout, and a failure prints the end of the server's log.
//  4. Tests compare responses. The absence of an error isn't enough.
package interop
