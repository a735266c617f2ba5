// The entry cache holds each region's newest entries. These are the entries that the leader sends
// and replicas apply, so a healthy cluster doesn't read entries from disk.

package raftlog

import (
	"slices"

	"tinykv/raft"
)

// regionLog is the in-memory state of one region's log.
type regionLog struct {
	id    uint64
	state State
	bytes uint64 // estimated size of the entries

	// cache holds the last entries, up to state.Last. Callers of Entries hold slices of it, so its
	// elements are never overwritten (invariant G4 in doc.go).
	cache      []raft.Entry
	cacheBytes uint64

	// These fields are used for the batch being written; see write.go.
	staged  State // the state after the batch
	touched bool  // whether the batch changes the region
	stored  bool  // whether the region's state record is on disk or in the batch
}

// cacheFrom returns the index of the first cached entry, or the index after the last entry if the
// cache is empty.
func (r *regionLog) cacheFrom() uint64 { return r.state.Last.Index + 1 - uint64(len(r.cache)) }

// cacheAppend adds written entries to r.cache and drops the entries they replace. lastBefore is the
// log's last index before the write.
func (l *engineLog) cacheAppend(r *regionLog, lastBefore uint64, entries []raft.Entry) {
	from := lastBefore + 1 - uint64(len(r.cache))
	first := entries[0].Index
	switch {
	case first <= from: // all cached entries are replaced
		l.cacheDrop(r)
	case first <= lastBefore: // some cached entries are replaced
		kept := r.cache[:first-from]
		replaced := r.cache[first-from:]
		for i := range replaced {
			l.cacheCount(r, &replaced[i], -1)
		}
		// Callers of Entries may still hold the old array (G4 in doc.go).
		r.cache = slices.Clip(slices.Clone(kept))
	}
	r.cache = append(r.cache, entries...)
	for i := range entries {
		l.cacheCount(r, &entries[i], 1)
	}
}

// cacheCount adds the size of an entry to r.cacheBytes and l.cacheBytes, or subtracts it if sign is
// negative.
func (l *engineLog) cacheCount(r *regionLog, e *raft.Entry, sign int) {
	if sign < 0 {
		r.cacheBytes -= sizeOf(e)
		l.cacheBytes -= sizeOf(e)
		return
	}
	r.cacheBytes += sizeOf(e)
	l.cacheBytes += sizeOf(e)
}

// cacheDrop empties a region's cache.
func (l *engineLog) cacheDrop(r *regionLog) {
	l.cacheBytes -= r.cacheBytes
	r.cache, r.cacheBytes = nil, 0
}

// cacheTruncate drops the first n entries. It copies the rest to a new array, because the old one
// would keep the dropped entries in memory.
func (l *engineLog) cacheTruncate(r *regionLog, n int) {
	for i := range r.cache[:n] {
		l.cacheCount(r, &r.cache[i], -1)
	}
	r.cache = slices.Clone(r.cache[n:])
}

// cacheShrink enforces the limit: while the cache is too large, the region with the largest cache
// drops the older half of its cached entries. This way, a busy region can't evict other regions'
// newest entries.
func (l *engineLog) cacheShrink() {
	for l.cacheBytes > l.cacheLimit {
		largest := l.ordered[0]
		for _, r := range l.ordered {
			if r.cacheBytes > largest.cacheBytes {
				largest = r
			}
		}
		olderHalf := (len(largest.cache) + 1) / 2 // rounded up, so that even a single entry is dropped
		l.cacheTruncate(largest, olderHalf)
	}
}
