// Package command defines the commands in a region's log and how they are encoded.
//
//	proposer:  Command ──► Encode ──► raft entry
//	replica:   raft entry ──► Decode ──► Command ──► applied in log order, on every replica
//
// The result of applying a command depends only on the command and the prior state, so all replicas
// reach the same state.
//
// Invariants:
//
//	C1  Decode(Encode(c)) equals c. Any other bytes yield an error, never a different command or a
//	    panic
//	C2  every later version can read what this version writes
//	C3  a decoded batch shares the entry's memory, which is never modified (package raft,
//	    "Ownership")
//
// Membership changes are not commands. Package raft interprets them, so they have their own entry
// type. An entry without data is not a command either: it is a new leader's no-op.
package command
