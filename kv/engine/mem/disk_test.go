// Tests for the simulated disk: crashes, errors and flipped bits. A disk's seed determines all of
// its random outcomes.

package mem_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/mem"
)

func newDisk(seed uint64, opts mem.Options) *mem.Disk {
	return mem.NewDisk(rand.New(rand.NewPCG(seed, 0)), opts)
}

func open(t *testing.T, disk *mem.Disk) *mem.Engine {
	t.Helper()
	e, err := mem.Open(disk)
	require.NoError(t, err)
	return e
}

// put sets keys a to d to the same value in one batch.
func put(e engine.Engine, d engine.Durability, value string) error {
	var b engine.Batch
	for _, key := range []string{"a", "b", "c", "d"} {
		b.Put(engine.Default, []byte(key), []byte(value))
	}
	return e.Write(&b, d)
}

// values returns the values of keys a to d, separated by spaces. A missing value appears as "-".
func values(t *testing.T, e engine.Engine) string {
	t.Helper()
	s, err := e.Snapshot()
	require.NoError(t, err)
	defer s.Close()
	var all []string
	for _, key := range []string{"a", "b", "c", "d"} {
		got, err := s.Get(engine.Default, []byte(key))
		if errors.Is(err, engine.ErrNotFound) {
			got, err = []byte("-"), nil
		}
		require.NoError(t, err)
		all = append(all, string(got))
	}
	return strings.Join(all, " ")
}

func must(t *testing.T, err error) {
	t.Helper()
	require.NoError(t, err)
}

// TestCrash simulates many crashes. Synced batches and a prefix of the others must survive, each in
// full, and every outcome must occur.
func TestCrash(t *testing.T) {
	const synced, buffered = 3, 4
	seen := map[string]int{} // how often each batch was the last one to survive
	for seed := range uint64(300) {
		disk := newDisk(seed, mem.Options{})
		e := open(t, disk)

		// Batch i writes the value i. Batch 2 is synced, which also makes batches 0 and 1 durable.
		for i := range synced + buffered {
			d := engine.Buffered
			if i == synced-1 {
				d = engine.Synced
			}
			must(t, put(e, d, fmt.Sprint(i)))
		}
		disk.Crash()
		e = open(t, disk)

		// All four keys must have the same value: the number of the last batch that survived.
		got := values(t, e)
		parts := strings.Fields(got)
		for _, part := range parts {
			require.Equal(t, parts[0], part, "seed %d, a part of a batch survived a crash, %s", seed, got)
		}
		require.GreaterOrEqual(t, parts[0], fmt.Sprint(synced-1), "seed %d, %s", seed, got)
		seen[parts[0]]++

		// The recovered engine must work even if the crash left a torn record.
		must(t, put(e, engine.Synced, "new"))
		disk.Crash()
		require.Equal(t, "new new new new", values(t, open(t, disk)),
			"seed %d, a batch synced after a crash is lost at the next", seed)
	}
	assert.Len(t, seen, buffered+1, "the last batches that survived")
}

func TestSameSeedSameOutcome(t *testing.T) {
	// outcome crashes a disk ten times and returns the data and statistics after each crash.
	outcome := func(seed uint64) string {
		disk := newDisk(seed, mem.Options{WriteCost: time.Millisecond})
		var outcomes []string
		for round := range 10 {
			e := open(t, disk)
			for i := range 5 {
				must(t, put(e, engine.Buffered, fmt.Sprint(round, "-", i)))
			}
			disk.Crash()
			e = open(t, disk)
			outcomes = append(outcomes, values(t, e), fmt.Sprint(disk.Stats()))
			must(t, e.Close())
		}
		return strings.Join(outcomes, "\n")
	}
	one, two := outcome(42), outcome(42)
	assert.Equal(t, two, one)
	assert.NotEqual(t, outcome(43), outcome(42), "different seeds must give different outcomes")
}

func TestCrashKillsTheEngine(t *testing.T) {
	disk := newDisk(1, mem.Options{})
	e := open(t, disk)
	must(t, put(e, engine.Synced, "1"))
	s, err := e.Snapshot()
	must(t, err)
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	must(t, err)
	disk.Crash()
	_, getErr := s.Get(engine.Default, []byte("a"))
	_, snapErr := e.Snapshot()
	it.First()
	for what, err := range map[string]error{
		"Get": getErr, "Snapshot": snapErr, "First": it.Err(), "Write": put(e, engine.Synced, "2"), "Close": e.Close(),
	} {
		assert.ErrorIs(t, err, engine.ErrClosed, "%s after a crash of the disk", what)
	}
	assert.Equal(t, "1 1 1 1", values(t, open(t, disk)))
}

func TestOneEngineAtATime(t *testing.T) {
	disk := newDisk(1, mem.Options{})
	e := open(t, disk)
	_, err := mem.Open(disk)
	assert.ErrorIs(t, err, engine.ErrInUse, "second Open of a disk")
	must(t, e.Close())
	must(t, open(t, disk).Close())
}

func TestFullDisk(t *testing.T) {
	disk := newDisk(1, mem.Options{Capacity: 1000})
	e := open(t, disk)

	// Write until the disk is full. last is the last acknowledged value.
	last := ""
	var err error
	for i := 0; err == nil; i++ {
		value := fmt.Sprintf("%05d", i)
		if err = put(e, engine.Synced, value); err == nil {
			last = value
		}
	}

	// The failed write returns the disk's error. Later writes return ErrFailed, but reads still
	// work.
	assert.ErrorIs(t, err, mem.ErrDiskFull)
	assert.NotErrorIs(t, err, engine.ErrFailed)
	assert.ErrorIs(t, put(e, engine.Synced, "x"), engine.ErrFailed)
	want := strings.TrimSpace(strings.Repeat(last+" ", 4))
	assert.Equal(t, want, values(t, e))

	// After a restart with free disk space, the data is still there and writes work again.
	disk.Crash()
	disk.SetOptions(mem.Options{})
	e = open(t, disk)
	assert.Equal(t, want, values(t, e))
	must(t, put(e, engine.Synced, "more"))
}

func TestFailedSync(t *testing.T) {
	broken := errors.New("I/O error")
	disk := newDisk(5, mem.Options{})
	e := open(t, disk)
	must(t, put(e, engine.Synced, "1"))
	disk.FailSync(broken)
	assert.ErrorIs(t, put(e, engine.Synced, "2"), broken)
	assert.ErrorIs(t, put(e, engine.Buffered, "3"), engine.ErrFailed, "write after a failed sync")
	must(t, e.Close())
	got := values(t, open(t, disk))
	assert.Contains(t, []string{"1 1 1 1", "2 2 2 2"}, got) // the failed write may or may not survive
}

// TestFlippedBit flips random bits in synced records. Open must detect each flip and leave the disk
// unchanged.
func TestFlippedBit(t *testing.T) {
	for seed := range uint64(200) {
		disk := newDisk(seed, mem.Options{})
		e := open(t, disk)
		must(t, put(e, engine.Synced, "1"))
		must(t, put(e, engine.Synced, "2"))
		must(t, e.Close())
		require.True(t, disk.FlipBit(), "the disk is empty")
		before := disk.Stats()
		for range 2 {
			_, err := mem.Open(disk)
			require.ErrorIs(t, err, engine.ErrCorrupt, "seed %d, open of a disk with a flipped bit", seed)
		}
		require.Equal(t, before, disk.Stats(), "seed %d, a failed Open changed the disk", seed)
	}
}

// TestFlippedBitIsFoundByReads flips bits while an engine is open. A read must return the correct
// value or ErrCorrupt.
func TestFlippedBitIsFoundByReads(t *testing.T) {
	found := 0
	for seed := range uint64(50) {
		disk := newDisk(seed, mem.Options{})
		e := open(t, disk)
		value := strings.Repeat("v", 100)
		must(t, put(e, engine.Synced, value))
		s, err := e.Snapshot()
		must(t, err)
		disk.FlipBit()
		it, err := s.Iterator(engine.Default, engine.IterOptions{})
		must(t, err)
		for _, key := range []string{"a", "b", "c", "d"} {
			got, err := s.Get(engine.Default, []byte(key))
			switch {
			case errors.Is(err, engine.ErrCorrupt):
				found++
				assert.False(t, it.SeekGE([]byte(key)), "seed %d, but an iterator finds it", seed)
				assert.ErrorIs(t, it.Err(), engine.ErrCorrupt, "seed %d, but an iterator finds it", seed)
			case err != nil || string(got) != value:
				t.Errorf("seed %d: Get of %s: got %q and %v, want the value or ErrCorrupt", seed, key, got, err)
			}
		}
	}
	assert.NotZero(t, found, "no read found a flipped bit")
}

func TestCostIsVirtualTime(t *testing.T) {
	disk := newDisk(1, mem.Options{WriteCost: time.Millisecond, SyncCost: 10 * time.Millisecond,
		ByteCost: time.Microsecond})
	e := open(t, disk)
	must(t, put(e, engine.Synced, "1"))
	must(t, put(e, engine.Buffered, "2"))
	stats := disk.Stats()
	// The cost of two writes, one sync, and all bytes written.
	want := 2*time.Millisecond + 10*time.Millisecond + time.Duration(stats.BytesWritten)*time.Microsecond
	assert.Equal(t, 2, stats.Writes)
	assert.Equal(t, 1, stats.Syncs)
	assert.Equal(t, want, stats.Busy)
	assert.NotZero(t, stats.BytesWritten)
}

// TestLogIsRewritten overwrites a few keys many times. Disk usage must stay low, with no data lost.
func TestLogIsRewritten(t *testing.T) {
	disk := newDisk(1, mem.Options{})
	e := open(t, disk)
	value := strings.Repeat("v", 10<<10)
	old, err := e.Snapshot()
	must(t, err)
	for i := range 300 {
		must(t, put(e, engine.Buffered, fmt.Sprintf("%05d%s", i, value)))
	}

	// The batches total about 12 MiB, but only the last 40 KiB are live.
	stats := disk.Stats()
	assert.LessOrEqual(t, stats.BytesUsed, int64(3<<20))
	assert.GreaterOrEqual(t, stats.BytesWritten, int64(10<<20))

	// The rewrites must not affect the snapshot taken before the first write.
	_, err = old.Get(engine.Default, []byte("a"))
	assert.ErrorIs(t, err, engine.ErrNotFound)
	must(t, old.Close())
	must(t, put(e, engine.Synced, "last"))
	disk.Crash()
	assert.Equal(t, "last last last last", values(t, open(t, disk)))
}
