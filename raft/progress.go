package raft

import "slices"

// ProgressState describes how a leader replicates its log to one follower.
//
//	probe ---------------> replicate   the follower acknowledges the probe
//	replicate -----------> probe       the follower rejects an append,
//	                                   or is reported as unreachable
//	probe or replicate --> snapshot    the follower needs compacted entries,
//	                                   or asks for a snapshot
//	snapshot ------------> replicate   the follower acknowledges the snapshot
//	snapshot ------------> probe       the caller reports that the snapshot
//	                                   has arrived or failed
type ProgressState uint8

const (
	// ProgressProbe means that the leader doesn't know where the logs match. It sends one append
	// and waits for a response.
	ProgressProbe ProgressState = iota
	// ProgressReplicate means that the logs match. The leader sends appends without waiting, within
	// limits.
	ProgressReplicate
	// ProgressSnapshot means that a snapshot is pending. The leader sends no appends until the
	// snapshot arrives or fails.
	ProgressSnapshot
)

// String returns the name used in traces.
func (s ProgressState) String() string {
	switch s {
	case ProgressProbe:
		return "probe"
	case ProgressReplicate:
		return "replicate"
	case ProgressSnapshot:
		return "snapshot"
	}
	return "unknown"
}

// progress is what a leader knows about one member, which may be itself. In the paper, match and
// next are matchIndex and nextIndex.
//
// Invariants:
//
//	P1. match < next, and match never decreases within the term: the member's log matches the
//	    leader's up to match.
//	P2. In the replicate state, entries match < i < next are in flight, bounded by inflights.
type progress struct {
	id    uint64
	match uint64
	next  uint64 // index of the next entry to send
	state ProgressState

	probeSent   bool // in ProgressProbe: an append is in flight
	sendIfEmpty bool // an append is due even without entries, to detect lost appends
	sendCommit  bool // an append is due, to carry the commit index
	active      bool // the member has responded since the last quorum check

	snapshotRequested bool // a snapshot is due because the member asked for one

	pendingSnapshot uint64 // in ProgressSnapshot: the index of the pending snapshot
	ackedRound      uint64 // the latest heartbeat round the member has responded to
	inflights       inflights
}

// become enters state s with nothing in flight: it clears probeSent, pendingSnapshot and inflights.
// It doesn't change match or next.
func (p *progress) become(s ProgressState) {
	p.state = s
	p.probeSent = false
	p.pendingSnapshot = 0
	p.inflights.reset()
}

// paused reports whether the leader must wait before sending another append.
func (p *progress) paused() bool {
	switch p.state {
	case ProgressProbe:
		return p.probeSent
	case ProgressReplicate:
		return p.inflights.full()
	}
	return true
}

// due reports whether an append or a requested snapshot must be sent now. The argument is the last
// index of the leader's log.
func (p *progress) due(last uint64) bool {
	if p.snapshotRequested {
		return true
	}
	hasNews := p.next <= last || p.sendIfEmpty || p.sendCommit
	return hasNews && !p.paused()
}

// totalBytes returns the size of the entries, as counted toward limits.
func totalBytes(entries []Entry) uint64 {
	var sum uint64
	for i := range entries {
		sum += entries[i].size()
	}
	return sum
}

// findProgress returns a member's progress, or nil. The leader keeps a sorted list rather than a
// map so that its message order is deterministic. The list is short.
func findProgress(list []progress, id uint64) *progress {
	for i := range list {
		if list[i].id == id {
			return &list[i]
		}
	}
	return nil
}

// insertSorted returns a sorted list of distinct ids with id added. It never modifies ids: the
// result is a new list, or ids itself if it already contains id.
func insertSorted(ids []uint64, id uint64) []uint64 {
	i, found := slices.BinarySearch(ids, id)
	if found {
		return ids
	}
	return slices.Concat(ids[:i], []uint64{id}, ids[i:])
}

// remove returns a sorted list without id. It never modifies ids: the result is a new list, or ids
// itself if it doesn't contain id.
func remove(ids []uint64, id uint64) []uint64 {
	i, found := slices.BinarySearch(ids, id)
	if !found {
		return ids
	}
	return slices.Concat(ids[:i], ids[i+1:])
}
