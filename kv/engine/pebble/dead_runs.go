// Compacting to speed up reads.
//
// A queue leaves a long run of deleted keys before its first pair, and each read of that pair steps
// over the whole run. A flush (dead_entries.go) keeps a tombstone for each key. Pebble compacts a
// table that is dense with tombstones, but not if the tables below it are 40 times as large, which
// is usual for a flushed table. So the engine compacts a run itself, once reads have wasted more
// on it than that would cost.

package pebble

import (
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"tinykv/kv/engine"
)

// longRun is the number of steps per move up to which dead entries in the memtable are left to the
// rule for flushes. A hot key rarely has that many before it is flushed.
const longRun = 10_000

// deadRuns counts the work that reads waste on runs of dead entries. A compaction is charged one
// step per byte, several times its CPU time, because it also writes to the disk.
type deadRuns struct {
	wasted     atomic.Int64 // steps since the last compaction
	due        atomic.Int64 // how many more than flushSteps make the engine consider another
	compacting atomic.Bool
	lastCost   int64 // the cost of the last compaction; guarded by compacting
}

// countRun counts the steps of an iterator that has passed over runs of dead entries. key is an
// encoded key within or beside the run.
func (e *Engine) countRun(iter *pebble.Iterator, cf engine.CF, key []byte) {
	steps, moves := wastedSteps(iter)
	if steps/max(moves, 1) < harmlessSteps+min(e.dead.written.Load(), longRun) {
		return
	}
	if e.runs.wasted.Add(steps) > flushSteps+e.runs.due.Load() {
		key = slices.Clone(key)
		e.inBackground(&e.runs.compacting, func() error { return e.compactRun(cf, key) })
	}
}

// compactRun compacts the dead entries around key, unless that costs more than reads have wasted.
func (e *Engine) compactRun(cf engine.CF, key []byte) error {
	lower, upper, steps, err := e.runAround(cf, key)
	if err != nil || steps < harmlessSteps { // the read met its run further on
		e.runs.wasted.Store(0)
		return err
	}
	// A compaction also rewrites the tables that the run's tables overlap. The last one's cost
	// stands in for those.
	bytes, err := e.db.EstimateDiskUsage(lower, upper)
	e.runs.due.Store(max(int64(bytes), e.runs.lastCost))
	if err != nil || e.runs.wasted.Load() < e.runs.due.Load() {
		return err
	}
	before := e.compactedBytes()
	err = e.db.Compact(e.open, lower, upper, false)
	e.runs.lastCost = e.compactedBytes() - before
	e.runs.due.Store(e.runs.lastCost)
	e.runs.wasted.Store(0)
	return err
}

// runAround returns the nearest live keys before and after key, or the bounds of cf if there are
// none, and the number of dead entries between them.
func (e *Engine) runAround(cf engine.CF, key []byte) (lower, upper []byte, steps int64, _ error) {
	lower, upper, _ = encodeRange(cf, nil, nil)
	iter, err := e.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, nil, 0, err
	}
	if iter.SeekLT(key) {
		lower = slices.Clone(iter.Key())
	}
	if iter.SeekGE(append(key, 0)) {
		upper = slices.Clone(iter.Key())
	}
	steps, _ = wastedSteps(iter)
	return lower, upper, steps, iter.Close()
}

// compactedBytes returns how many bytes all compactions have written.
func (e *Engine) compactedBytes() int64 {
	total := e.db.Metrics().Total()
	return int64(total.TableBytesCompacted + total.BlobBytesCompacted)
}
