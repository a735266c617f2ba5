// Package raft implements Raft as described in the paper (Ongaro and Ousterhout, 2014): elections,
// replication, persistence and snapshots. In stage 6a of the course, the student writes it from
// scratch, given only the interface in api.go.
//
//	Tick, Step, Propose, Compact ──► Node ──► Host: Save, Send, Apply, Restore
//
// A node has no goroutines, clocks, files or sockets, so the same code runs both in a simulation
// (labs/tests/6a) and in three processes (labs/textbook/raftkv).
//
// # Invariants
//
//  1. There is at most one leader per term.
//  2. All nodes apply the same commands in the same order, each once.
//  3. A command that any node has applied is in the log of every later leader.
//
// doc/architecture/textbook.md explains what the production version in tinykv/raft adds, and why.
package raft
