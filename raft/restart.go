package raft

import "fmt"

// Restart: the log state that a node derives from Storage.

// newRaftLog returns the log that storage holds, for a start or a restart. The argument hard is the
// stored hard state. The argument applied is the index of the last entry that the application has
// applied.
//
// In the result, the invariants of raftLog and unstable hold, and:
//   - All entries are durable, so the log's unstable part has no entries.
//   - The log's fields applied and applying both have the value of the argument applied, but at
//     least storage's FirstIndex-1. The entries before FirstIndex are in the snapshot, so the
//     application has them already. An entry must not be applied twice.
//   - The field committed is max(hard.Commit, applied, FirstIndex-1). hard.Commit can be the lowest
//     of the three, because the caller doesn't always sync a new commit index.
//   - lastConfIndex is the last index. newRaftLog doesn't search the log, so it must assume that
//     the last entry is a configuration change.
//
// If storage fails, the returned error wraps the error of storage and says which read failed. If
// the commit or applied index is beyond the last entry, the error is ErrBadConfig: no crash can
// cause such a state.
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
