// The size of a range: its tables on disk plus a share of the memtables. Deleted pairs count until
// they are compacted.

package pebble

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"tinykv/kv/engine"
)

// ApproximateSize implements engine.Engine. It assumes that the pairs in memtables are distributed
// like those on disk, and that the pairs in a table are about the same size. As long as there are
// no tables on disk, it scans the range. Once an Unlogged engine has a table, the pairs in its
// memtables don't count at all.
func (e *Engine) ApproximateSize(cf engine.CF, start, end []byte) (uint64, error) {
	if err := e.gate.Enter(); err != nil {
		return 0, err
	}
	defer e.gate.Leave()
	if err := checkCF(cf); err != nil {
		return 0, err
	}
	lower, upper, ok := encodeRange(cf, start, end)
	if !ok {
		return 0, nil
	}
	size, err := e.approximateSize(lower, upper)
	if err != nil {
		return 0, fmt.Errorf("estimate the size of a range in %s: %w", e.dir, e.readError(err))
	}
	return size, nil
}

// approximateSize estimates the size of a range of encoded keys.
func (e *Engine) approximateSize(lower, upper []byte) (uint64, error) {
	if err := e.drainBuffer(); err != nil {
		return 0, err
	}
	onDisk, err := e.db.EstimateDiskUsage(lower, upper)
	if err != nil {
		return 0, err
	}
	total, err := e.db.EstimateDiskUsage([]byte{0}, []byte{0xff}) // all column families
	if err != nil {
		return 0, err
	}
	if total == 0 {
		return e.walk(lower, upper)
	}

	// onDisk is the compressed size, which is too small if the pairs compress well. The result of
	// pairBytes is too small until pebble has table statistics. So use the larger of the two.
	uncompressed, err := e.pairBytes(lower, upper)
	if err != nil {
		return 0, err
	}
	inMemory := e.db.Metrics().WAL.Size // the size of the memtables, or 0 without a write-ahead log
	shareOfMemory := uint64(float64(inMemory) * float64(onDisk) / float64(total))
	return max(uncompressed, onDisk) + shareOfMemory, nil
}

// AwaitFlush waits for the flush in progress, if any, so that ApproximateSize counts its pairs. In
// that case it also flushes the other memtables. ctx interrupts the wait for the flushes, but not a
// write stall. Errors: engine.ErrClosed, ctx.Err().
func (e *Engine) AwaitFlush(ctx context.Context) error {
	if err := e.gate.Enter(); err != nil {
		return err
	}
	defer e.gate.Leave()
	if err := e.drainBuffer(); err != nil { // this may fill a memtable and trigger a flush
		return err
	}
	if e.db.Metrics().Flush.NumInProgress == 0 {
		return nil
	}

	// Pebble only lets a caller wait for a new flush, which completes after the current one.
	flushed, err := e.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Compact rewrites a range's tables without their deleted pairs and returns when it is done. Pairs
// visible to a snapshot are kept.
func (e *Engine) Compact(ctx context.Context, cf engine.CF, start, end []byte) error {
	if err := e.gate.Enter(); err != nil {
		return err
	}
	defer e.gate.Leave()
	if err := e.drainBuffer(); err != nil {
		return err
	}
	lower, upper, ok := encodeRange(cf, start, end)
	if !ok {
		return nil // the range is empty
	}
	const parallelize = false
	return e.db.Compact(ctx, lower, upper, parallelize)
}

// pairBytes returns the uncompressed size of a range's keys and values on disk. Pebble loads table
// statistics shortly after it opens; until then, a table counts as empty.
func (e *Engine) pairBytes(lower, upper []byte) (size uint64, err error) {
	levels, err := e.db.SSTables(pebble.WithKeyRangeFilter(lower, upper), pebble.WithApproximateSpanBytes())
	if err != nil {
		return 0, err
	}
	for _, tables := range levels {
		for _, t := range tables {
			share := float64(t.ApproximateSpanBytes) / float64(t.Size) // the fraction of the table in the range
			size += uint64(share * float64(t.TableStats.RawKeySize+t.TableStats.RawValueSize))
		}
	}
	return size, nil
}

// walk adds up the sizes of keys and values.
func (e *Engine) walk(lower, upper []byte) (size uint64, err error) {
	e.countFragments()
	it, err := e.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return 0, err
	}
	for ok := it.First(); ok; ok = it.Next() {
		size += uint64(len(it.Key()) + len(it.Value()))
	}
	return size, it.Close()
}
