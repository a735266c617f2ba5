package raft

import "fmt"

// raftLog is this node's log: a durable part, read through Storage, and a tail that is not yet
// durable (unstable). Its indexes always satisfy:
//
//	applied <= applying <= committed <= last
//
// In the paper, committed is commitIndex and applied is lastApplied.
//
// Invariants:
//
//	L1. committed never decreases, and no entry up to it is ever replaced (State Machine Safety,
//	    §5.4.3).
//	L2. applied never decreases.
//	L3. lastTerm is the term of the entry at last(), so that elections don't read Storage.
type raftLog struct {
	storage Storage
	unstable

	committed   uint64 // entries up to here are known to be committed
	applying    uint64 // entries up to here have been returned in a Ready or are covered by a snapshot
	applied     uint64 // the application has applied entries up to here
	applyPaused bool   // see RawNode.PauseApply
	lastTerm    uint64

	// lastConfIndex is at least the index of the last configuration change in the log. After a
	// truncation it may be too large, which only delays a campaign until that index has been
	// applied.
	lastConfIndex uint64
}

// push appends one entry, whose index must follow the last entry's.
func (l *raftLog) push(e Entry) {
	l.unstable.push(e)
	l.lastTerm = e.Term
	if e.Type == EntryConfChange {
		l.lastConfIndex = e.Index
	}
}

// term returns the term of the entry at index; index 0 has term 0. It returns ErrCompacted or
// ErrUnavailable if index is outside the log, or a Storage error.
func (l *raftLog) term(index uint64) (uint64, error) {
	switch {
	case index == l.last():
		return l.lastTerm, nil
	case index > l.last():
		return 0, ErrUnavailable
	case index >= l.offset:
		return l.entries[index-l.offset].Term, nil
	case l.snapshot != nil:
		if index == l.snapshot.Metadata.Index {
			return l.snapshot.Metadata.Term, nil
		}
		return 0, ErrCompacted // the snapshot is about to replace what Storage holds
	case index == 0:
		return 0, nil
	}
	return l.storage.Term(index)
}

// slice returns entries from lo up to but not including hi: at least one, and as many as fit in
// maxBytes. It may return fewer so that the result lies entirely in Storage or in unstable and
// doesn't need copying.
func (l *raftLog) slice(lo, hi, maxBytes uint64) ([]Entry, error) {
	if lo >= hi {
		return nil, nil
	}
	if lo >= l.offset {
		return l.unstable.slice(lo, hi, maxBytes), nil
	}
	if l.snapshot != nil {
		return nil, ErrCompacted
	}
	entries, err := l.storage.Entries(lo, min(hi, l.offset), maxBytes)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("storage returned no entry at %d: %w", lo, ErrUnavailable)
	}
	return entries[:len(entries):len(entries)], nil
}
