package raft

import "fmt"

// Restart: the log state that a node derives from Storage.

// newRaftLog returns the log held in storage, satisfying the invariants of [raftLog] and
// [unstable]. hard is the stored hard state. The application already has the entries up to applied
// and all compacted entries; none of them is delivered again.
//
// hard.Commit may be stale, because it isn't always synced. The returned log's commit index covers
// every entry known to be committed. Any stored entry may be a configuration change.
//
// It returns ErrBadConfig if hard.Commit, applied and the log contradict each other in a way that
// no crash can explain. A Storage error is wrapped to say which read failed.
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
