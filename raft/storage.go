package raft

// Storage gives this package read-only access to the durable state; Ready tells the caller what to
// write. Storage must contain everything that Advance (or Persisted) has acknowledged. The returned
// slices are immutable (see "Ownership" in the package documentation). Errors not listed here are
// returned to the caller of NewRawNode, Step or Ready, and a running node remains usable.
type Storage interface {
	// InitialState returns the hard state, and the configuration as of the applied index. If the
	// application stores no configuration, InitialState returns the snapshot's configuration.
	InitialState() (HardState, ConfState, error)

	// Entries returns entries from lo up to but not including hi: as many as fit in maxBytes, but
	// at least one. It returns ErrCompacted if lo is before FirstIndex, and ErrUnavailable if hi is
	// after LastIndex+1.
	Entries(lo, hi, maxBytes uint64) ([]Entry, error)

	// Term returns the term of the entry at index, in the range [FirstIndex-1, LastIndex]. This
	// means that Storage keeps the term of the last compacted entry. Term returns ErrCompacted
	// below that range and ErrUnavailable above it.
	Term(index uint64) (uint64, error)

	// FirstIndex returns the index of the first entry that Entries can return. Earlier entries have
	// been compacted. The snapshot may cover later entries too: see Config.Applied.
	FirstIndex() (uint64, error)

	// LastIndex returns the index of the last entry, or the snapshot's index if there are no
	// entries.
	LastIndex() (uint64, error)

	// Snapshot returns a snapshot for a follower. It extends at least to FirstIndex-1 and covers
	// only applied entries. It returns ErrSnapshotTemporarilyUnavailable if the snapshot must be
	// created first.
	Snapshot() (Snapshot, error)
}
