package raft

import "fmt"

// Restart: the log state that a node derives from Storage.

// newRaftLog returns the log that storage holds, for a start or restart. Everything in it is durable, and the invariants of
// raftLog and unstable hold.
//
// No entry may be applied twice: the application has the entries up to applied, and all that the snapshot covers. They are
// committed even if the hard state says less, since its commit index isn't always synced. The log isn't searched for
// configuration changes, so any entry may be one (lastConfIndex).
//
// An error of storage is wrapped, and says which read failed. A commit or applied index beyond the last entry, which no crash
// can cause, is ErrBadConfig.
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
	// The hard state's commit index may be older than the snapshot and the applied index, because it isn't always
	// synced (Ready.MustSync).
	applied = max(applied, first-1)
	committed := max(hard.Commit, applied)
	if committed > last {
		return raftLog{}, fmt.Errorf("%w: commit or applied index is %d, but the log ends at %d", ErrBadConfig, committed, last)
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
