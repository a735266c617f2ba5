// raft.Storage on top of the store's raft log.

package replica

import (
	"tinykv/kv/raftstore/raftlog"
	"tinykv/raft"
)

// storage implements raft.Storage for one region. It keeps only the configuration the peer was
// opened with; the log holds the rest, and the replica creates the snapshots.
//
// A region unknown to the log has an empty log starting at index 1.
type storage struct {
	region  uint64 // the region's id
	log     raftlog.Log
	conf    raft.ConfState
	replica *Replica // creates the snapshots
}

// InitialState returns the region's hard state and the configuration the peer was opened with.
func (s *storage) InitialState() (raft.HardState, raft.ConfState, error) {
	state, _, err := s.log.State(s.region)
	return state.Hard, s.conf, err
}

// Entries returns the entries in [lo, hi): as many as fit in maxBytes, but at least one.
func (s *storage) Entries(lo, hi, maxBytes uint64) ([]raft.Entry, error) {
	return s.log.Entries(s.region, lo, hi, maxBytes)
}

// Term returns the term of an entry, or of the entry before the first one.
func (s *storage) Term(index uint64) (uint64, error) {
	state, _, err := s.log.State(s.region)
	switch {
	case err != nil:
		return 0, err
	case index == state.Truncated.Index:
		return state.Truncated.Term, nil
	case index == state.Last.Index:
		return state.Last.Term, nil
	case index < state.Truncated.Index:
		return 0, raft.ErrCompacted
	case index > state.Last.Index:
		return 0, raft.ErrUnavailable
	}
	return s.log.Term(s.region, index)
}

// FirstIndex returns the index of the first entry in the log.
func (s *storage) FirstIndex() (uint64, error) {
	state, _, err := s.log.State(s.region)
	return state.Truncated.Index + 1, err
}

// LastIndex returns the index of the last entry, or FirstIndex-1 if there is none.
func (s *storage) LastIndex() (uint64, error) {
	state, _, err := s.log.State(s.region)
	return state.Last.Index, err
}

// Snapshot returns a snapshot to send, or an error if none is available right now.
func (s *storage) Snapshot() (raft.Snapshot, error) { return s.replica.makeSnapshot() }
