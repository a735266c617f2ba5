// Model and History: all regions, and each region's history.

package regionmodel

import (
	"bytes"
	"fmt"
	"slices"
	"sort"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// Violation is a broken invariant.
type Violation struct {
	Invariant string
	Want, Got string // what must hold, and what holds instead
}

// violation returns a Violation whose Got is built from format and args.
func violation(invariant, want, format string, args ...any) *Violation {
	return &Violation{Invariant: invariant, Want: want, Got: fmt.Sprintf(format, args...)}
}

// Model is the expected state of a cluster's regions.
type Model struct {
	All  []*History // all regions that have ever existed, oldest first
	Live []*History // the regions that have not been merged into others, in key order

	byID    map[uint64]*History
	peerIDs map[uint64]bool // every peer id ever used
	writes  int             // counts the writes that have taken effect
}

// New returns a model of the given regions, which are empty and in key order. All peers are voters.
func New(regions []region.Region) *Model {
	m := &Model{byID: map[uint64]*History{}, peerIDs: map[uint64]bool{}}
	for _, r := range regions {
		first := &State{Region: r}
		for _, p := range r.Peers {
			first.Conf.Voters = append(first.Conf.Voters, p.ID)
		}
		m.Live = append(m.Live, m.create(first))
	}
	return m
}

// create adds a region to the model, with first as its initial state. The caller adds the region to
// Live.
func (m *Model) create(first *State) *History {
	first.Entry = raft.Entry{Index: replica.InitialPosition.Index, Term: replica.InitialPosition.Term}
	h := &History{
		ID:      first.ID,
		States:  []*State{first},
		leaders: map[uint64]region.Peer{},
		votes:   map[ballot]uint64{},
	}
	m.All = append(m.All, h)
	m.byID[h.ID] = h
	for _, p := range first.Peers {
		m.peerIDs[p.ID] = true
	}
	return h
}

// Region returns the history of a region, or nil if the region has never existed.
func (m *Model) Region(id uint64) *History { return m.byID[id] }

// Owner returns the region that currently contains key.
func (m *Model) Owner(key []byte) *History {
	startsAfter := func(i int) bool { return bytes.Compare(m.Live[i].Last().Range.Start, key) > 0 }
	return m.Live[sort.Search(len(m.Live), startsAfter)-1]
}

// Apply records that a store has applied one of a region's entries. If it is the first store to do
// so, the region gets a new State.
func (m *Model) Apply(h *History, e *raft.Entry) *Violation {
	if known := h.At(e.Index); known != nil {
		return checkSameEntry(&known.Entry, e)
	}
	last := h.Last()
	if e.Index != last.Entry.Index+1 {
		return violation("apply-order", fmt.Sprintf("entry %d is applied next", last.Entry.Index+1),
			"entry %d", e.Index)
	}

	// The new state starts as a copy of the last one, minus the fields describing the last entry.
	next := *last
	next.Entry = *e
	next.Entry.Data = bytes.Clone(e.Data) // a buggy store may overwrite its own copy
	next.Command = nil
	next.Effective = false
	next.recordedPeers = nil
	if err := m.execute(h, &next); err != nil {
		return violation("valid-entry", fmt.Sprintf("entry %d/%d is possible in %v", e.Index, e.Term, last), "%v", err)
	}
	h.States = append(h.States, &next)
	return nil
}

// checkSameEntry checks that e equals the entry another store applied at the same index.
func checkSameEntry(known, e *raft.Entry) *Violation {
	if known.Term == e.Term && known.Type == e.Type && bytes.Equal(known.Data, e.Data) {
		return nil
	}
	return violation("state-machine-safety", fmt.Sprintf("all stores apply the same entry at index %d", e.Index),
		"this store applies one from term %d, but another store has applied a different one from term %d",
		e.Term, known.Term)
}

// History describes a region over its lifetime.
type History struct {
	ID       uint64
	States   []*State      // one per index, starting at replica.InitialPosition
	Parent   region.Region // the region this one was split from, as it was before the split, or zero
	SplitBy  *State        // that region's state after the split, or nil
	MergedBy *State        // the post-merge state of the region this one was merged into, or nil

	leaders map[uint64]region.Peer // by term
	votes   map[ballot]uint64      // the candidate each vote went to
}

// Last returns the state after the last entry that any store has applied.
func (h *History) Last() *State { return h.States[len(h.States)-1] }

// At returns the state after the entry at index, or nil if no store has applied that entry. A nil
// History has no states.
func (h *History) At(index uint64) *State {
	first := replica.InitialPosition.Index
	if h == nil || index < first || index-first >= uint64(len(h.States)) {
		return nil
	}
	return h.States[index-first]
}

// IsMerged reports whether the region has become part of another one.
func (h *History) IsMerged() bool { return h.MergedBy != nil }

// HasMember reports whether the region still exists and includes peer p.
func (h *History) HasMember(p region.Peer) bool {
	return !h.IsMerged() && slices.Contains(h.Last().Peers, p)
}
