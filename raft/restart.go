package raft

import "fmt"

// Restart: the log state that a node derives from Storage.

// newRaftLog returns the log that storage holds, for a start or a restart. The argument hard is the
// stored hard state. The last argument is the index of the last entry that the application has
// applied. Call it A.
//
// If any read of storage fails, return an error that wraps the error of storage and says which read
// failed.
//
// Let F be storage's FirstIndex, and let L be storage's LastIndex. If hard.Commit > L or A > L,
// return ErrBadConfig. No crash can cause such a state.
//
// Let n = max(A, F-1). The application has the entries up to F-1 from the snapshot, and must not
// apply them again. Set these fields of the result:
//   - applied and applying: n.
//   - committed: max(hard.Commit, n). hard.Commit can be lower than n, because the caller doesn't
//     always sync a new commit index.
//   - lastConfIndex: L. This field is an upper bound for the index of the last configuration
//     change, so don't search the log for that change.
//   - The other fields: set them so that the invariants in the comments of the types raftLog and
//     unstable hold. All entries are durable, so the log's unstable part has no entries.
//
// Example: F is 6, A is 0, and hard.Commit is 3. Then n is 5, and the fields applied, applying and
// committed are all 5.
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
