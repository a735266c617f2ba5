// Compaction: deleting entries from the start of a region's log. Like every change, it is first
// staged in the engine batch and then applied in memory; see write.go. doc.go lists the invariants,
// such as G3.

package raftlog

import "fmt"

// stageCompact adds the deletion of the region's entries up to and including upTo to l.batch, and
// updates r.staged. The start of a log never moves backwards (G3 in doc.go): an index that is
// already compacted has no effect, regardless of upTo.Term.
//
// stageCompact panics if upTo is past the last entry. The message names the region and both
// indexes.
//
// See [engineLog.deleteEntries].
func (l *engineLog) stageCompact(r *regionLog, upTo Position) {
	if upTo.Index <= r.staged.Truncated.Index {
		return
	}
	if upTo.Index > r.staged.Last.Index {
		panic(fmt.Sprintf("raftlog: compaction of region %d up to %d, past its last entry %d", r.id, upTo.Index,
			r.staged.Last.Index))
	}
	l.deleteEntries(r.id, r.staged.Truncated.Index+1, upTo.Index)
	r.staged.Truncated = upTo
}

// applyCompact makes a written compaction visible in memory: it sets Truncated and drops the
// deleted entries from the cache (cacheTruncate). A position at or before Truncated has no effect.
func (l *engineLog) applyCompact(r *regionLog, upTo Position) {
	if upTo.Index <= r.state.Truncated.Index {
		return
	}
	if from := r.cacheFrom(); upTo.Index >= from {
		l.cacheTruncate(r, int(upTo.Index+1-from))
	}
	r.state.Truncated = upTo
}
