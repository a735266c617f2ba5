// Package raft is Raft as its paper has it (Ongaro and Ousterhout, 2014): elections, replication,
// persistence and snapshots. In stage 6a of the course, the student writes it from nothing but the
// interface in api.go.
//
//	Tick, Step, Propose, Compact ──► Node ──► Host: Save, Send, Apply, Restore
//
// A node has no goroutine, clock, file or socket. So the same code runs in a simulation
// (labs/tests/6a), and in three processes (labs/textbook/raftkv).
//
// # Invariants
//
//  1. A term has at most one leader.
//  2. All nodes apply the same commands in the same order, each once.
//  3. A command that one node has applied is in the log of every later leader.
//
// doc/architecture/textbook.md says what the production version in tinykv/raft adds, and why.
package raft
