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

// ErrDiskFull is returned by a write that exceeds Options.Capacity. Later writes to the engine
// return engine.ErrFailed.
var ErrDiskFull = errors.New("mem: no space left on the simulated disk")

// Options configures a disk. The zero value is an infinitely large disk with no latency.
type Options struct {
	Capacity  int64         // in bytes; 0 means unlimited
	WriteCost time.Duration // virtual time per write
	SyncCost  time.Duration // virtual time per sync
	ByteCost  time.Duration // virtual time per byte written
}

// Stats counts what the disk has done since NewDisk.
type Stats struct {
	Writes, Syncs int
	BytesWritten  int64
	BytesUsed     int64
	Busy          time.Duration // total virtual time of all operations; a simulation advances its clock as this grows
}

// Disk is a disk that survives process crashes. At most one engine is open on it at a time. It is
// safe for concurrent use.
type Disk struct {
	// mu guards the disk and the open engine's tree, whose values point into the records.
	mu      sync.RWMutex
	rng     *rand.Rand
	opts    Options
	records [][]byte // each is the output of encodeRecord, unless torn by Crash or changed by FlipBit
	durable int      // records[:durable] have been synced
	stats   Stats
	syncErr error   // the error for the next sync
	owner   *Engine // the open engine, or nil

	checkpoints int // counts calls to replace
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

// SetOptions reconfigures the disk while an engine is open, for example to make it full.
func (d *Disk) SetOptions(opts Options) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.opts = opts
}

// append writes a record without making it durable. If the record doesn't fit, append writes only a
// prefix of it and returns ErrDiskFull. The caller must hold mu.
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

// put stores a record and accounts for its size and cost. The caller must hold mu.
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

// replace atomically replaces all records with rec, which is immediately durable. A real engine
// would write, sync and rename a new file. The caller must hold mu.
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

// truncate removes the records from i onwards. The caller must hold mu.
func (d *Disk) truncate(i int) {
	for _, rec := range d.records[i:] {
		d.stats.BytesUsed -= int64(len(rec))
	}
	d.records = d.records[:i:i]
	d.durable = min(d.durable, i)
}

// own makes e the disk's engine, or returns engine.ErrInUse. The caller must hold mu.
func (d *Disk) own(e *Engine) error {
	if d.owner != nil {
		return fmt.Errorf("open the simulated disk: %w: close its engine or crash the disk", engine.ErrInUse)
	}
	d.owner = e
	return nil
}
