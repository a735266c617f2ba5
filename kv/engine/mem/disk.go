// The simulated disk: a log of records, how many of them are durable, and what its operations cost.

package mem

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"tinykv/kv/engine"
)

// ErrDiskFull is the error of a write beyond Options.Capacity. Later writes of the engine return
// engine.ErrFailed.
var ErrDiskFull = errors.New("mem: no space left on the simulated disk")

// Options of a disk. The zero value is an infinite disk that takes no time.
type Options struct {
	Capacity  int64         // in bytes; 0: infinite
	WriteCost time.Duration // virtual time of a write
	SyncCost  time.Duration // virtual time of a sync
	ByteCost  time.Duration // virtual time of each byte written
}

// Stats counts what the disk did since NewDisk.
type Stats struct {
	Writes, Syncs int
	BytesWritten  int64
	BytesUsed     int64
	Busy          time.Duration // the virtual time of all operations; a simulation advances its clock as this grows
}

// Disk is a disk that survives crashes of the process. At most one engine is open on it. It is safe
// for concurrent use.
type Disk struct {
	// mu guards the disk and the tree of the engine that is open on it, whose values point into the
	// records.
	mu      sync.RWMutex
	rng     *rand.Rand
	opts    Options
	records [][]byte // each is a result of encodeRecord, unless Crash has torn it or FlipBit has changed it
	durable int      // records[:durable] were synced
	stats   Stats
	syncErr error   // the error of the next sync
	owner   *Engine // the open engine, or nil

	checkpoints int // counts the calls of replace
}

// NewDisk returns an empty disk. All randomness comes from rng, which belongs to the disk.
func NewDisk(rng *rand.Rand, opts Options) *Disk {
	return &Disk{rng: rng, opts: opts}
}

// Stats returns the counters.
func (d *Disk) Stats() Stats {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.stats
}

// SetOptions changes the disk while an engine is open: for example, it becomes full.
func (d *Disk) SetOptions(opts Options) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.opts = opts
}

// append writes a record, which is not durable yet. If the record doesn't fit, append writes only
// its beginning and returns ErrDiskFull. The caller must hold mu.
func (d *Disk) append(rec []byte) error {
	d.stats.Writes++
	free := d.opts.Capacity - d.stats.BytesUsed
	if d.opts.Capacity > 0 && int64(len(rec)) > free {
		d.put(rec[:max(free, 0)])
		return fmt.Errorf("write %d bytes: %w (capacity %d)", len(rec), ErrDiskFull, d.opts.Capacity)
	}
	d.put(rec)
	return nil
}

// put stores a record, and counts its bytes and its cost. The caller must hold mu.
func (d *Disk) put(rec []byte) {
	if len(rec) > 0 {
		d.records = append(d.records, rec)
	}
	n := int64(len(rec))
	d.stats.BytesUsed += n
	d.stats.BytesWritten += n
	d.stats.Busy += d.opts.WriteCost + time.Duration(n)*d.opts.ByteCost
}

// sync makes every record durable. The caller must hold mu.
func (d *Disk) sync() error { return d.syncUpTo(len(d.records)) }

// syncUpTo makes the first n records durable. The caller must hold mu.
func (d *Disk) syncUpTo(n int) error {
	d.stats.Syncs++
	d.stats.Busy += d.opts.SyncCost
	if err := d.syncErr; err != nil {
		d.syncErr = nil
		return fmt.Errorf("sync: %w", err)
	}
	d.durable = max(d.durable, n)
	return nil
}

// replace atomically replaces all records by rec, which is durable at once. A real engine would
// write and sync a new file, and rename it. The caller must hold mu.
func (d *Disk) replace(rec []byte) {
	d.stats.Writes++
	d.checkpoints++
	d.stats.BytesUsed = 0
	d.records = nil
	d.put(rec)
	d.stats.Syncs++
	d.stats.Busy += d.opts.SyncCost
	d.durable = len(d.records)
}

// truncate removes the records from i on. The caller must hold mu.
func (d *Disk) truncate(i int) {
	for _, rec := range d.records[i:] {
		d.stats.BytesUsed -= int64(len(rec))
	}
	d.records = d.records[:i:i]
	d.durable = min(d.durable, i)
}

// own makes e the engine of the disk. Error: engine.ErrInUse. The caller must hold mu.
func (d *Disk) own(e *Engine) error {
	if d.owner != nil {
		return fmt.Errorf("open the simulated disk: %w: close its engine or crash the disk", engine.ErrInUse)
	}
	d.owner = e
	return nil
}
