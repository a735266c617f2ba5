// Tests for the cost of range deletes. They count allocated bytes, which grow with the fragments
// that pebble cuts. Package enginetest checks the results of range deletes.

package pebble

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// bounds returns the ith of n ranges.
type bounds func(i, n int) (start, end int)

var overlappingBounds = map[string]bounds{
	"rising end":    func(i, _ int) (int, int) { return 0, i + 1 },
	"falling end":   func(i, n int) (int, int) { return 0, n - i },
	"falling start": func(i, n int) (int, int) { return n - i, n + 1 },
	"nested":        func(i, n int) (int, int) { return i, 2*n - i },
	"sliding":       func(i, n int) (int, int) { return i, n + i },
}

func disjointBounds(i, _ int) (start, end int) { return 2 * i, 2*i + 1 }

// trimming is a job of range deletes.
type trimming struct {
	opts       Options
	durability engine.Durability
	oneBatch   bool
	reads      bool // a read follows each write
	snapshot   bool // a snapshot keeps the tombstones in the tables
}

func logKey(i int) []byte { return fmt.Appendf(nil, "log/%08d", i) }

func readLog(t *testing.T, e *Engine) {
	snap, err := e.Snapshot()
	require.NoError(t, err)
	_, err = snap.Get(engine.Raw, logKey(0))
	require.ErrorIs(t, err, engine.ErrNotFound)
	require.NoError(t, snap.Close())
}

// run deletes n ranges, and then restarts the engine and reads. It returns the number of flushes
// during the deletes.
func (job trimming) run(t *testing.T, ranges bounds, n int) (flushes int64) {
	job.opts.FS = vfs.NewMem()
	e, err := Open("store", job.opts)
	require.NoError(t, err)
	snap, err := e.Snapshot()
	require.NoError(t, err)
	if !job.snapshot {
		require.NoError(t, snap.Close())
	}
	var b engine.Batch
	for i := range n {
		start, end := ranges(i, n)
		b.DeleteRange(engine.Raw, logKey(start), logKey(end))
		if job.oneBatch && i < n-1 {
			continue
		}
		require.NoError(t, e.Write(&b, job.durability))
		b.Reset()
		if job.reads {
			readLog(t, e)
		}
	}
	if job.snapshot {
		require.NoError(t, snap.Close())
	}
	require.NoError(t, e.AwaitFlush(t.Context()))
	flushes = e.db.Metrics().Flush.Count
	require.NoError(t, e.Close())

	e, err = Open("store", job.opts)
	require.NoError(t, err)
	readLog(t, e)
	require.NoError(t, e.Close())
	return flushes
}

// assertLinear checks that four times the range deletes cost less than eight times as much.
func (job trimming) assertLinear(t *testing.T, ranges bounds, n int) {
	allocated := func(n int) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		job.run(t, ranges, n)
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	assert.Less(t, allocated(4*n), 8*allocated(n))
}

func TestOverlappingRangeDeletesHaveALinearCost(t *testing.T) {
	replica := Options{Unlogged: true, WriteBuffer: true}
	for name, job := range map[string]trimming{
		"synced":              {durability: engine.Synced},
		"in one batch":        {durability: engine.Synced, oneBatch: true},
		"in the write buffer": {opts: replica, durability: engine.Buffered},
		"between reads":       {opts: replica, durability: engine.Buffered, reads: true},
		"under a snapshot":    {durability: engine.Synced, snapshot: true},
	} {
		for shape, ranges := range overlappingBounds {
			t.Run(name+"/"+shape, func(t *testing.T) { job.assertLinear(t, ranges, 400) })
		}
	}
}

func TestDisjointRangeDeletesBetweenReadsHaveALinearCost(t *testing.T) {
	trimming{durability: engine.Synced, reads: true}.assertLinear(t, disjointBounds, 1000)
}

func TestTruncatingARaftLogCausesNoFlush(t *testing.T) {
	job := trimming{opts: Options{ShortLived: true}, durability: engine.Buffered}
	assert.Zero(t, job.run(t, func(i, _ int) (int, int) { return i, i + 1 }, 10_000))
}
