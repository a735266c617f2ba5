// Compaction: the first entries of a region's log are deleted. Like every change, it is first
// staged in the engine's batch, and then applied in memory: see write.go. doc.go lists the
// invariants, such as G3.

package raftlog

import "fmt"

// stageCompact deletes the entries of the region's log r up to and including upTo.Index, but writes
// nothing to the engine yet. It only adds operations to l.batch, the engine batch that l is
// building. r.staged is the state that the log will have when that batch is written.
//
// There are three cases:
//   - upTo.Index <= r.staged.Truncated.Index. These entries are deleted already, and nothing
//     changes (G3 in doc.go).
//   - upTo.Index > r.staged.Last.Index. This is a bug of the caller, and stageCompact panics. The
//     text of the panic has the region's id, upTo.Index and r.staged.Last.Index.
//   - Otherwise add the deletion of the entries to the batch, and set r.staged.Truncated to upTo.
func (l *engineLog) stageCompact(r *regionLog, upTo Position) {
	if upTo.Index <= r.staged.Truncated.Index {
		return
	}
	if upTo.Index > r.staged.Last.Index {
		panic(fmt.Sprintf("raftlog: compaction of region %d up to %d, after its last entry %d", r.id, upTo.Index,
			r.staged.Last.Index))
	}
	l.deleteEntries(r.id, r.staged.Truncated.Index+1, upTo.Index)
	r.staged.Truncated = upTo
}

// applyCompact makes a written compaction visible in memory: it sets Truncated, and drops the
// deleted entries from the cache (cacheTruncate). A position that is not after Truncated changes
// nothing.
func (l *engineLog) applyCompact(r *regionLog, upTo Position) {
	if upTo.Index <= r.state.Truncated.Index {
		return
	}
	if from := r.cacheFrom(); upTo.Index >= from {
		l.cacheTruncate(r, int(upTo.Index+1-from))
	}
	r.state.Truncated = upTo
}
