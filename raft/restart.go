package raft

import "fmt"

// Restart: the log state that a node derives from Storage.

// newRaftLog returns the log that storage holds, for a start or a restart. The argument hard is the
// stored hard state. The argument applied is the index up to which the application has applied the
// entries.
//
// If any read of storage fails, return an error that wraps the error of storage and says which read
// failed.
//
// Let first be storage's FirstIndex, and let last be storage's LastIndex. If hard.Commit > last or
// applied > last, return ErrBadConfig. No crash can cause such a state.
//
// Let start = max(applied, first-1). The application has the entries up to first-1 from the
// snapshot, and must not apply them again. Set these fields of the result:
//   - applied and applying: start.
//   - committed: max(hard.Commit, start). hard.Commit can be lower than start, because the caller
//     doesn't always sync a new commit index.
//   - lastConfIndex: last. This field is an upper bound for the index of the last configuration
//     change, so don't search the log for that change.
//   - The other fields: set them so that the invariants in the comments of the types raftLog and
//     unstable hold. All entries are durable, so the log's unstable part has no entries.
//
// Example: first is 6, the argument applied is 0, and hard.Commit is 3. Then start is 5, and the
// fields applied, applying and committed are all 5.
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
