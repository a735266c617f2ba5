// The engine: recovery, writing, closing.

package mem

import (
	"fmt"
	"iter"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/engine/internal/gate"
)

// Engine implements engine.Engine on a Disk.
type Engine struct {
	disk *Disk
	gate gate.Gate // counts in-flight calls and open snapshots so that Close can wait for them

	// The fields below are guarded by disk.mu.
	dead      bool  // crashed or closed
	failed    error // the disk error that made the engine stop accepting writes
	versions  *versions
	seq       uint64   // the number of the last batch applied
	snapshots []uint64 // sequence numbers of the open snapshots, ascending
}

var _ engine.Engine = (*Engine)(nil)

// Open opens an engine from the records on the disk, dropping any torn record at the end. Errors:
// engine.ErrInUse if another engine is open on the disk; engine.ErrCorrupt if a durable record is
// corrupt, in which case the disk is unchanged.
func Open(disk *Disk) (*Engine, error) {
	disk.mu.Lock()
	defer disk.mu.Unlock()
	e := &Engine{disk: disk, versions: newVersions()}
	// torn is the index of the first corrupt record, or -1. A crash can only tear a record that
	// isn't durable.
	torn := slices.IndexFunc(disk.records, func(rec []byte) bool { return !intact(rec) })
	if torn >= 0 && torn < disk.durable {
		return nil, fmt.Errorf("open the simulated disk: %w: record %d of %d fails its checksum",
			engine.ErrCorrupt, torn, len(disk.records))
	}
	if err := disk.own(e); err != nil {
		return nil, err
	}
	if torn >= 0 {
		disk.truncate(torn)
	}
	for _, rec := range disk.records {
		e.apply(rec)
	}
	return e, nil
}

// Write implements engine.Engine. After a failed write or sync, every Write returns
// engine.ErrFailed.
func (e *Engine) Write(b *engine.Batch, d engine.Durability) error {
	if err := e.gate.Enter(); err != nil {
		return err
	}
	defer e.gate.Leave()
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.dead {
		return engine.ErrClosed
	}
	if e.failed != nil {
		return fmt.Errorf("%w: %w", engine.ErrFailed, e.failed)
	}
	if err := b.Check(); err != nil {
		return err
	}
	if err := e.write(b, d); err != nil {
		e.failed = err
		return err
	}
	return nil
}

// StartSync starts syncing everything written so far. The sync takes effect when finish is called:
// a crash before then may lose those writes, and later writes are not covered. finish returns the
// same errors as Write.
func (e *Engine) StartSync() (finish func() error) {
	d := e.disk
	d.mu.RLock()
	defer d.mu.RUnlock()
	covered := len(d.records)
	checkpointsAtStart := d.checkpoints
	return func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		switch {
		case e.dead:
			return engine.ErrClosed
		case e.failed != nil:
			return fmt.Errorf("%w: %w", engine.ErrFailed, e.failed)
		}
		if d.checkpoints != checkpointsAtStart {
			covered = 0 // checkpoint has since replaced the covered records with one durable record
		}
		e.failed = d.syncUpTo(covered)
		return e.failed
	}
}

// write writes the record, syncs it if d is engine.Synced, and then makes it visible.
func (e *Engine) write(b *engine.Batch, d engine.Durability) error {
	var rec []byte
	if b.Len() > 0 {
		rec = encodeRecord(b.Ops())
		if err := e.disk.append(rec); err != nil {
			return err
		}
	}
	if d == engine.Synced {
		if err := e.disk.sync(); err != nil {
			return err
		}
	}
	if rec != nil {
		e.apply(rec)
		e.checkpoint()
	}
	return nil
}

// apply makes a record's operations visible. The caller must hold disk.mu.
func (e *Engine) apply(rec []byte) {
	e.seq++
	for op := range recordOps(rec) {
		e.versions.apply(op, e.seq)
	}
	e.versions.collect(e.oldest())
}

// oldest returns the lowest sequence number that a reader may use.
func (e *Engine) oldest() uint64 {
	if len(e.snapshots) > 0 {
		return e.snapshots[0]
	}
	return e.seq
}

// checkpointBytes is the minimum size at which the log may be rewritten. Small tests stay below it.
const checkpointBytes = 1 << 20

// checkpoint rewrites the log as a single record holding the live pairs, if at least three quarters
// of the log is garbage. This keeps disk usage from growing forever in a long run.
func (e *Engine) checkpoint() {
	if e.disk.stats.BytesUsed < max(checkpointBytes, 4*e.versions.live) {
		return
	}
	for v := range e.pairs() {
		if !v.intact() {
			return // a new checksum would hide the corruption
		}
	}
	puts := func(yield func(engine.Op) bool) {
		for v := range e.pairs() {
			if !yield(engine.Op{Kind: engine.OpPut, CF: v.cf, Key: v.key, Value: v.value}) {
				return
			}
		}
	}
	e.disk.replace(encodeRecord(puts))

	// The values must point into the new record, which holds them in the same order.
	ops, stop := iter.Pull(recordOps(e.disk.records[0]))
	defer stop()
	for v := range e.pairs() {
		op, _ := ops()
		v.value = op.Value
	}
}

// pairs yields the newest version of each key that has a value.
func (e *Engine) pairs() iter.Seq[*version] {
	return func(yield func(*version) bool) {
		for _, cf := range engine.CFs {
			seek := func(key []byte) *version { return e.versions.atOrAfter(cf, key, e.seq) }
			for v := seek(nil); v != nil; v = seek(successor(v.key)) {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// ApproximateSize implements engine.Engine. The result is exact: it is the space that the live
// pairs would occupy in a record, including their headers.
func (e *Engine) ApproximateSize(cf engine.CF, start, end []byte) (uint64, error) {
	if err := e.gate.Enter(); err != nil {
		return 0, err
	}
	defer e.gate.Leave()
	if !cf.Valid() {
		return 0, fmt.Errorf("%w: %v", engine.ErrUnknownCF, cf)
	}
	e.disk.mu.RLock()
	defer e.disk.mu.RUnlock()
	if e.dead {
		return 0, engine.ErrClosed
	}
	var size uint64
	seek := func(key []byte) *version { return e.versions.atOrAfter(cf, key, e.seq) }
	for v := seek(start); v != nil; v = seek(successor(v.key)) {
		if len(end) > 0 && string(v.key) >= string(end) {
			break
		}
		size += uint64(v.size())
	}
	return size, nil
}

// Close implements engine.Engine. After a disk crash, it returns engine.ErrClosed immediately.
func (e *Engine) Close() error {
	e.disk.mu.RLock()
	dead := e.dead
	e.disk.mu.RUnlock()
	if dead {
		return engine.ErrClosed
	}
	if err := e.gate.Shut(); err != nil {
		return err
	}
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.dead { // the disk crashed while Shut was waiting
		return engine.ErrClosed
	}
	e.disk.disown()
	if e.failed != nil {
		return nil // Write already returned the error
	}
	return e.disk.sync()
}
