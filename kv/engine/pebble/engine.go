// The engine: opening, writing and closing.

package pebble

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"tinykv/kv/engine"
	"tinykv/kv/engine/internal/faults"
	"tinykv/kv/engine/internal/gate"
)

// Engine implements engine.Engine on a pebble store.
type Engine struct {
	disk *disk // the file system that pebble uses (fs.go)
	dir  string
	lock *pebble.Lock // keeps other processes out of dir
	db   *pebble.DB
	gate gate.Gate // counts in-flight calls and open snapshots so that Close can wait for them

	open   context.Context // ends when Close begins, so that a run's compaction starts no more levels
	cancel context.CancelFunc

	unlogged   bool // Options.Unlogged
	buffers    bool // Options.WriteBuffer
	buffer     writeBuffer
	stalls     stalls
	dead       deadEntries
	runs       deadRuns
	tombstones tombstones
}

var _ engine.Engine = (*Engine)(nil)

// Open opens the store in dir. It creates the directory if it is missing; the parent must exist.
// Errors: engine.ErrInUse, engine.ErrCorrupt, or a file system error. Each error message includes
// dir.
func Open(dir string, opts Options) (*Engine, error) {
	opts = opts.withDefaults(dir)
	if err := opts.FS.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	lock, err := pebble.LockDirectory(dir, opts.FS)
	if isLocked(err) {
		return nil, fmt.Errorf("open %s: %w: stop the process that has it open", dir, engine.ErrInUse)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}

	// withDefaults has wrapped opts.FS in a *disk.
	e := &Engine{disk: opts.FS.(*disk), dir: dir, lock: lock, unlogged: opts.Unlogged, buffers: opts.WriteBuffer}
	err = checkManifest(opts.FS, dir)
	if err == nil {
		err = removeOrphanedCompanions(opts.FS, dir)
	}
	if err == nil {
		e.db, err = pebble.Open(dir, e.pebbleOptions(opts))
	}
	if err == nil {
		e.open, e.cancel = context.WithCancel(context.Background())
		return e, nil
	}

	// The store could not be opened. A missing file counts as corruption.
	if pebble.IsCorruptionError(err) || errors.Is(err, fs.ErrNotExist) {
		err = faults.Damaged(dir, err, opts.Advice)
	} else {
		err = fmt.Errorf("open %s: %w", dir, err)
	}
	return nil, errors.Join(err, lock.Close())
}

// isLocked reports whether an error from pebble.LockDirectory means that the directory is already
// locked. If another process holds the lock, the error is EAGAIN. If this process holds it, only
// the error message says so.
func isLocked(err error) bool {
	if err == nil {
		return false
	}
	return errors.Is(err, syscall.EAGAIN) || strings.Contains(err.Error(), "lock held by current process")
}

// Write implements engine.Engine. Concurrent writes share a sync.
func (e *Engine) Write(b *engine.Batch, d engine.Durability) error {
	if err := e.gate.Enter(); err != nil {
		return err
	}
	defer e.gate.Leave()
	if err := b.Check(); err != nil {
		return err
	}
	if err := e.apply(b, d); err != nil {
		return fmt.Errorf("write a batch to %s: %w", e.dir, err)
	}
	return nil
}

// apply writes a batch to pebble, durably if d is engine.Synced.
func (e *Engine) apply(b *engine.Batch, d engine.Durability) error {
	if d == engine.Buffered && e.buffers {
		return e.addToBuffer(b)
	}
	if err := e.drainBuffer(); err != nil { // earlier writes must reach pebble first
		return err
	}
	if d == engine.Synced && e.unlogged { // pebble has no log to sync, so e.sync flushes instead
		commitErr := e.commit(b, pebble.NoSync)
		syncErr := e.sync()
		return errors.Join(commitErr, syncErr)
	}
	if d == engine.Synced && b.Len() == 0 { // commit would skip the batch, and with it the sync
		return e.sync()
	}
	return e.commit(b, &pebble.WriteOptions{Sync: d == engine.Synced})
}

// sync makes all earlier writes durable.
func (e *Engine) sync() error {
	if e.unlogged {
		return e.db.Flush() // without a log, writes aren't durable until they are in tables on disk
	}
	return e.db.LogData(nil, pebble.Sync) // writes an empty record just to sync the log
}

// commit passes b to pebble as one atomic batch. It does nothing if b is empty.
func (e *Engine) commit(b *engine.Batch, wo *pebble.WriteOptions) error {
	if b.Len() == 0 {
		return nil
	}
	ranges, ops := separateRangeDeletes(b)
	if err := e.admitTombstones(ranges); err != nil {
		return err
	}
	pb := e.db.NewBatchWithSize(b.Size())
	for _, r := range ranges {
		if err := pb.DeleteRange([]byte(r.lower), []byte(r.upper), nil); err != nil {
			return errors.Join(err, pb.Close())
		}
	}
	for op := range sortedOps(ops) {
		if err := stage(pb, op); err != nil {
			return errors.Join(err, pb.Close())
		}
	}
	e.dead.written.Add(int64(pb.Count()))
	if err := e.db.Apply(pb, wo); err != nil {
		return err
	}
	return pb.Close()
}

// sortedOps yields puts and deletes in key order. Sorted keys are cheaper to insert because the
// memtable starts each search at the previous key. If several operations have the same key,
// sortedOps yields only the last one.
func sortedOps(ops []engine.Op) iter.Seq[engine.Op] {
	compareKeys := func(i, j int) int {
		if ops[i].CF != ops[j].CF {
			return cmp.Compare(ops[i].CF, ops[j].CF)
		}
		return bytes.Compare(ops[i].Key, ops[j].Key)
	}
	order := make([]int, len(ops)) // indexes into ops, which are faster to sort than the operations
	for i := range order {
		order[i] = i
	}
	// Among operations on the same key, j-i sorts the last one first, so CompactFunc keeps it.
	slices.SortFunc(order, func(i, j int) int { return cmp.Or(compareKeys(i, j), j-i) })
	order = slices.CompactFunc(order, func(i, j int) bool { return compareKeys(i, j) == 0 })
	return func(yield func(engine.Op) bool) {
		for _, i := range order {
			if !yield(ops[i]) {
				return
			}
		}
	}
}

// stage adds a put or a delete to a pebble batch. SetDeferred and DeleteDeferred reserve space in
// the batch's buffer, so the column family prefix, the key and the value are copied only once.
func stage(pb *pebble.Batch, op engine.Op) error {
	var d *pebble.DeferredBatchOp
	if op.Kind == engine.OpPut {
		d = pb.SetDeferred(1+len(op.Key), len(op.Value))
		copy(d.Value, op.Value)
	} else {
		d = pb.DeleteDeferred(1 + len(op.Key))
	}
	d.Key[0] = cfPrefix[op.CF]
	copy(d.Key[1:], op.Key)
	return d.Finish()
}

// Close implements engine.Engine.
func (e *Engine) Close() error {
	e.cancel()
	if err := e.gate.Shut(); err != nil {
		return err
	}
	// Each step runs even if an earlier one failed.
	drainErr := e.drainBuffer()
	syncErr := e.sync()
	closeErr := e.db.Close()
	unlockErr := e.lock.Close()
	if err := errors.Join(drainErr, syncErr, closeErr, unlockErr); err != nil {
		return fmt.Errorf("close %s: %w", e.dir, err)
	}
	return nil
}
