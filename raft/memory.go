package raft

import "fmt"

// MemoryStorage is an in-memory Storage for tests, examples and benchmarks. It is not safe for
// concurrent use.
type MemoryStorage struct {
	hard HardState
	snap Snapshot

	// ents[0] is a dummy entry with the index and term of the last compacted entry, so ents[i] has
	// index ents[0].Index+i, and Term works for the entry before the first one.
	ents []Entry
}

// NewMemoryStorage returns an empty log with no configuration. The node gets one from a snapshot or
// from Bootstrap.
func NewMemoryStorage() *MemoryStorage {
	return &MemoryStorage{ents: make([]Entry, 1)}
}

// Bootstrap initializes a founding member of a cluster. All founding members need the same
// configuration before they first start. That configuration is not in any log entry. Bootstrap
// stores it in a snapshot at index 1, term 1, before the first entry, so a node that joins later
// needs a snapshot and learns the configuration from it. (TiKV does the same with index 5 and term
// 5.)
func (s *MemoryStorage) Bootstrap(c ConfState) {
	s.snap = Snapshot{Metadata: SnapshotMetadata{Index: 1, Term: 1, ConfState: c.clone()}}
	s.ents = []Entry{{Index: 1, Term: 1}}
	s.hard = HardState{Term: 1, Commit: 1}
}

// SetConfState sets the configuration of an empty log, for tests and for clusters that never grow.
func (s *MemoryStorage) SetConfState(c ConfState) { s.snap.Metadata.ConfState = c.clone() }

// SetHardState stores the hard state.
func (s *MemoryStorage) SetHardState(h HardState) { s.hard = h }

// Clone returns an independent copy. It shares the entries, which are immutable.
func (s *MemoryStorage) Clone() *MemoryStorage {
	c := *s
	c.ents = s.ents[:len(s.ents):len(s.ents)]
	return &c
}

// InitialState implements Storage.
func (s *MemoryStorage) InitialState() (HardState, ConfState, error) {
	return s.hard, s.snap.Metadata.ConfState, nil
}

// FirstIndex implements Storage.
func (s *MemoryStorage) FirstIndex() (uint64, error) { return s.ents[0].Index + 1, nil }

// LastIndex implements Storage.
func (s *MemoryStorage) LastIndex() (uint64, error) { return s.last(), nil }

func (s *MemoryStorage) last() uint64 { return s.ents[0].Index + uint64(len(s.ents)) - 1 }

// Entries implements Storage. It doesn't copy, because Append uses a new array when it truncates.
func (s *MemoryStorage) Entries(lo, hi, maxBytes uint64) ([]Entry, error) {
	base := s.ents[0].Index
	if lo <= base {
		return nil, ErrCompacted
	}
	if hi > s.last()+1 || lo > hi {
		return nil, ErrUnavailable
	}
	return firstBytes(s.ents[lo-base:hi-base], maxBytes), nil
}

// Term implements Storage.
func (s *MemoryStorage) Term(index uint64) (uint64, error) {
	base := s.ents[0].Index
	if index < base {
		return 0, ErrCompacted
	}
	if index-base >= uint64(len(s.ents)) {
		return 0, ErrUnavailable
	}
	return s.ents[index-base].Term, nil
}

// Snapshot implements Storage.
func (s *MemoryStorage) Snapshot() (Snapshot, error) { return s.snap, nil }

// Append stores the entries from a Ready. They must start at most one index past the last entry,
// and they replace any existing entries from that point on. Compacted entries are skipped.
func (s *MemoryStorage) Append(entries []Entry) error {
	base := s.ents[0].Index
	for len(entries) > 0 && entries[0].Index <= base {
		entries = entries[1:]
	}
	if len(entries) == 0 {
		return nil
	}
	at := entries[0].Index - base // the position of the first new entry in s.ents
	if at > uint64(len(s.ents)) {
		return fmt.Errorf("append at %d after %d: %w", entries[0].Index, s.last(), ErrUnavailable)
	}
	if at < uint64(len(s.ents)) {
		s.ents = s.ents[:at:at] // no spare capacity, so append copies: readers may still hold the old entries
	}
	s.ents = append(s.ents, entries...)
	return nil
}

// ApplySnapshot replaces the log and the current snapshot with the snapshot from a Ready. The hard
// state is unchanged. It is an error if snap is not newer than the current snapshot.
func (s *MemoryStorage) ApplySnapshot(snap Snapshot) error {
	if snap.Metadata.Index <= s.snap.Metadata.Index {
		return fmt.Errorf("snapshot at %d is not newer than the one at %d", snap.Metadata.Index, s.snap.Metadata.Index)
	}
	s.snap = snap
	s.ents = []Entry{{Index: snap.Metadata.Index, Term: snap.Metadata.Term}}
	return nil
}

// CreateSnapshot stores data and a copy of conf as the state after the entry at index. The log is
// unchanged. The caller must not modify data afterwards.
//
// It is an error if the entry isn't in the log (ErrCompacted, ErrUnavailable), or if index is not
// past the current snapshot.
func (s *MemoryStorage) CreateSnapshot(index uint64, conf ConfState, data []byte) error {
	term, err := s.Term(index)
	if err != nil {
		return fmt.Errorf("snapshot at %d: %w", index, err)
	}
	if index <= s.snap.Metadata.Index {
		return fmt.Errorf("snapshot at %d is not newer than the one at %d", index, s.snap.Metadata.Index)
	}
	s.snap = Snapshot{Data: data, Metadata: SnapshotMetadata{Index: index, Term: term, ConfState: conf.clone()}}
	return nil
}

// Compact deletes the entries up to and including index. It returns ErrCompacted if they have
// already been deleted, and a different error if the current snapshot doesn't cover them.
func (s *MemoryStorage) Compact(index uint64) error {
	base := s.ents[0].Index
	if index <= base {
		return ErrCompacted
	}
	if index > s.snap.Metadata.Index {
		return fmt.Errorf("compact to %d: the snapshot ends at %d", index, s.snap.Metadata.Index)
	}
	// Readers may still hold the old array.
	kept := make([]Entry, 1, len(s.ents)) // a log usually grows back to the same length
	kept[0] = Entry{Index: index, Term: s.ents[index-base].Term}
	s.ents = append(kept, s.ents[index-base+1:]...)
	return nil
}

// firstBytes returns the longest prefix that fits in maxBytes, but at least one entry if there are
// any. The result's capacity is limited so that appending to it can't overwrite the shared array.
func firstBytes(entries []Entry, maxBytes uint64) []Entry {
	var sum uint64
	for i := range entries {
		sum += entries[i].size()
		if sum > maxBytes && i > 0 {
			return entries[:i:i]
		}
	}
	return entries[:len(entries):len(entries)]
}
