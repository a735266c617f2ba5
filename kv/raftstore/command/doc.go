// Package command defines the commands in a region's log, and their encoding.
//
//	proposer:  Command ──► Encode ──► raft entry
//	replica:   raft entry ──► Decode ──► Command ──► applied in log order, on every replica
//
// Applying a command depends only on the command and the state before it. So all replicas reach the
// same state.
//
// Invariants:
//
//	C1  Decode(Encode(c)) equals c. Other bytes are an error: never a different command, never a panic
//	C2  every later version reads what this version writes
//	C3  a decoded batch shares the entry's memory, which nothing changes (package raft, "Ownership")
//
// Membership changes are not commands. Package raft interprets them, so they have their own type of
// entry. An entry without data is not a command either: it is the no-op of a new leader.
package command
