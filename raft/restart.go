package raft

import "fmt"

// Restart: the log state that a node derives from Storage.

// newRaftLog returns the log that storage holds, for a start or a restart. The argument hard is the
// stored hard state. The argument applied is the index of the last entry that the application has
// applied.
//
// Let F be storage's FirstIndex, and L be storage's LastIndex. The entries with an index < F are in
// the snapshot, so the application has them already, and must not apply them again. Let
// n = max(applied, F-1). The result has these fields:
//
//	applied        n
//	applying       n
//	committed      max(hard.Commit, n)
//	lastConfIndex  L
//
// Example: F is 6, the argument applied is 0, and hard.Commit is 3. Then n is 5, and the fields
// applied, applying and committed are all 5.
//
// hard.Commit can be lower than n, because the caller doesn't always sync a new commit index.
// lastConfIndex is an upper bound for the index of the last configuration change. newRaftLog
// doesn't search the log for that change, so the bound is L.
//
// All entries are durable, so the log's unstable part has no entries. Set the other fields so that
// the invariants in the comments of the types raftLog and unstable hold.
//
// The errors are:
//   - If storage fails, an error that wraps the error of storage and says which read failed.
//   - ErrBadConfig if hard.Commit > L or applied > L. No crash can cause such a state.
func newRaftLog(storage Storage, hard HardState, applied uint64) (raftLog, error) {
	first, err := storage.FirstIndex()
	if err != nil {
		return raftLog{}, fmt.Errorf("raft: first index: %w", err)
	}
	last, err := storage.LastIndex()
	if err != nil {
		return raftLog{}, fmt.Errorf("raft: last index: %w", err)
	}
	lastTerm, err := storage.Term(last)
	if err != nil {
		return raftLog{}, fmt.Errorf("raft: term of the last entry %d: %w", last, err)
	}
	// The hard state's commit index may be older than the snapshot and the applied index, because
	// it isn't always synced (Ready.MustSync).
	applied = max(applied, first-1)
	committed := max(hard.Commit, applied)
	if committed > last {
		return raftLog{}, fmt.Errorf("%w: commit or applied index is %d, but the log ends at %d",
			ErrBadConfig, committed, last)
	}
	return raftLog{
		storage:       storage,
		unstable:      unstable{offset: last + 1, inProgress: last},
		committed:     committed,
		applying:      applied,
		applied:       applied,
		lastTerm:      lastTerm,
		lastConfIndex: last, // an upper bound
	}, nil
}
