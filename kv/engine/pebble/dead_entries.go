// Flushing to speed up reads.
//
// A memtable keeps every put and delete of a key, and only a flush drops the dead ones. A get of a
// deleted key steps over all its dead entries, as does an iterator moving past a key. Each
// transaction lock leaves two dead entries, so a hot key would keep getting slower until the
// memtable is full.
//
// The engine therefore counts these wasted steps and flushes once they have cost more than a flush
// would. RocksDB has a similar rule, memtable_op_scan_flush_trigger.

package pebble

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// An early flush creates a small table, which adds compaction work. Its cost in steps is
	// flushSteps plus flushStepsPerEntry per memtable entry. The second term keeps a write-heavy
	// store from creating many tables. A step takes about 40 ns.
	flushSteps         = 500_000
	flushStepsPerEntry = 250

	// harmlessSteps steps cost less than the rest of a request, so reads with fewer don't count.
	harmlessSteps = 200

	// missSampling is the sampling interval for gets that find no value. It is prime so that a
	// workload with a fixed pattern of reads doesn't hide one of them from the sample.
	missSampling = 61
)

// deadEntries counts the work that reads waste on the current memtable. The counts are estimates.
type deadEntries struct {
	written  atomic.Int64 // entries written since the last flush began, dead or not
	wasted   atomic.Int64 // steps over dead entries since then
	misses   atomic.Int64 // counts gets that found no value
	flushing atomic.Bool  // a flush to speed up reads is running
}

// reset restarts the counts for a new memtable.
func (d *deadEntries) reset() {
	d.written.Store(0)
	d.wasted.Store(0)
}

// countMiss counts the steps of a get that found no value. Pebble reports steps only for iterators,
// which cost more than gets, so countMiss repeats a sample of the gets with an iterator.
func (e *Engine) countMiss(snap *pebble.Snapshot, key []byte) {
	if e.dead.misses.Add(1)%missSampling != 0 {
		return
	}
	iter, err := snap.NewIter(nil)
	if err != nil {
		return
	}
	defer iter.Close() // the get already has its result, so errors don't matter here
	iter.SeekPrefixGE(key)
	e.countSteps(iter, missSampling)
}

// countSteps counts the steps wasted by an iterator that represents the given number of reads.
func (e *Engine) countSteps(iter *pebble.Iterator, reads int64) {
	// Steps beyond the memtable's size were in tables, where a flush doesn't help.
	steps, _ := wastedSteps(iter)
	if steps = min(steps, e.dead.written.Load()); steps >= harmlessSteps {
		e.waste(steps * reads)
	}
}

// wastedSteps returns how many dead entries an iterator has passed, and in how many moves.
func wastedSteps(iter *pebble.Iterator) (steps, moves int64) {
	const inner, outer = pebble.InternalIterCall, pebble.InterfaceCall
	stats := iter.Stats()
	taken := stats.ForwardStepCount[inner] + stats.ReverseStepCount[inner]
	taken += int(stats.InternalStats.PointsCoveredByRangeTombstones)
	wanted := stats.ForwardStepCount[outer] + stats.ReverseStepCount[outer]
	seeks := stats.ForwardSeekCount[outer] + stats.ReverseSeekCount[outer]
	return int64(taken - wanted), int64(wanted + seeks)
}

// waste counts wasted steps, and starts a flush if one is due.
func (e *Engine) waste(steps int64) {
	if e.dead.wasted.Add(steps) > flushSteps+flushStepsPerEntry*e.dead.written.Load() {
		e.inBackground(&e.dead.flushing, e.db.Flush)
	}
}

// inBackground starts work that speeds up reads, unless it is already running or the engine is
// closing.
func (e *Engine) inBackground(running *atomic.Bool, work func() error) {
	if running.Swap(true) || e.gate.Enter() != nil {
		return
	}
	go func() {
		defer e.gate.Leave()
		defer running.Store(false)
		_ = work() // the process exits on a disk error (fs.go), and reads report corruption
	}()
}
