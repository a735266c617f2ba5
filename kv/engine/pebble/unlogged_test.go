// Tests for an engine without a write-ahead log (Options.Unlogged): the cost of writes, crashes and
// disk errors. The tests use the helpers in fault_test.go.

package pebble_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
)

// diskCounter records which files are written and synced. It ignores directories, which pebble also
// syncs when it removes old files in the background.
type diskCounter struct {
	mu            sync.Mutex
	syncs, writes []string // paths
}

func (l *diskCounter) wrap(fs vfs.FS) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		switch {
		case op.Path == "store": // the directory doesn't count
		case isSync(op.Kind):
			l.syncs = append(l.syncs, op.Path)
		case op.Kind == errorfs.OpFileWrite:
			l.writes = append(l.writes, op.Path)
		}
		return nil
	}))
}

func (l *diskCounter) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.syncs, l.writes = nil, nil
}

// want checks the disk operations since the last reset. Exactly the given number of tables must
// have been synced, with no writes to a log. If tables is 0, there must be no writes or syncs at
// all. after names the test step for the error message.
func (l *diskCounter) want(t *testing.T, after string, tables int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	count := func(part string) (n int) {
		for _, path := range l.syncs {
			if strings.Contains(path, part) {
				n++
			}
		}
		return n
	}
	tableSyncs, manifestSyncs := count(".sst"), count("MANIFEST")
	manifestIsRight := (manifestSyncs > 0) == (tables > 0) // only new tables change the manifest
	otherSyncs := len(l.syncs) - tableSyncs - manifestSyncs
	if tableSyncs != tables || !manifestIsRight || otherSyncs != 0 {
		t.Errorf("%s: syncs of %v; want syncs of %d tables and of their manifest", after, l.syncs, tables)
	}
	unexpectedWrites := len(l.writes) > 0 && tables == 0
	if unexpectedWrites || slices.ContainsFunc(l.writes, isLog) {
		t.Errorf("%s: writes to %v", after, l.writes)
	}
}

// buffered writes pairs [from, to), one per batch, without syncing.
func buffered(t *testing.T, e engine.Engine, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		var b engine.Batch
		b.Put(engine.Default, key(i), fmt.Appendf(nil, "%04d", i))
		b.Put(engine.Write, key(i), fmt.Appendf(nil, "%04d", i))
		must(t, e.Write(&b, engine.Buffered))
	}
}

func TestUnloggedBufferedWriteCostsNoDisk(t *testing.T) {
	l := &diskCounter{}
	e, err := pebble.Open("store", pebble.Options{FS: l.wrap(vfs.NewMem()), Unlogged: true})
	must(t, err)
	l.reset()
	buffered(t, e, 0, 1000)
	l.want(t, "1000 buffered writes", 0)
	must(t, e.Write(&engine.Batch{}, engine.Synced))
	l.want(t, "an empty synced batch", 1)
	must(t, e.Close())
}

// TestUnloggedCrashKeepsAPrefix writes 20 MiB, with a few syncs, before a power failure. The
// surviving writes must be a prefix of all writes and must include the synced ones. The four seeds
// cover writing with and without the buffer, and opening the image with and without a log.
func TestUnloggedCrashKeepsAPrefix(t *testing.T) {
	for _, seed := range prerequisite.Size([]uint64{0, 3}, []uint64{0, 1, 2, 3}) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 7))
			disk := vfs.NewCrashableMem()
			e, err := pebble.Open("store", pebble.Options{FS: disk, Unlogged: true, WriteBuffer: seed >= 2})
			must(t, err)
			synced := 0 // the number of writes up to and including the last synced one
			const writes = 200
			for i := range writes {
				d := engine.Buffered
				if rng.IntN(60) == 0 {
					d = engine.Synced
					synced = i + 1
				}
				must(t, writeSized(e, i, 100<<10, d))
			}
			image := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
			after, err := pebble.Open("store", pebble.Options{FS: image, Unlogged: seed%2 == 0})
			must(t, err)
			if kept := wantPrefix(t, after, writes); kept < synced {
				t.Errorf("%d writes survived, %d were synced", kept, synced)
			}
			must(t, after.Close())
			must(t, e.Close())
		})
	}
}

// TestUnloggedSyncIsDurable simulates a power failure right after each kind of sync.
func TestUnloggedSyncIsDurable(t *testing.T) {
	for name, sync := range map[string]func(e engine.Engine) error{
		"empty batch": func(e engine.Engine) error { return e.Write(&engine.Batch{}, engine.Synced) },
		"a write":     func(e engine.Engine) error { return writeSized(e, 10, 10, engine.Synced) },
		"close":       func(e engine.Engine) error { return e.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewCrashableMem()
			e, err := pebble.Open("store", pebble.Options{FS: disk, Unlogged: true, WriteBuffer: true})
			must(t, err)
			buffered(t, e, 0, 10)
			must(t, sync(e))
			after, err := pebble.Open("store", pebble.Options{FS: disk.CrashClone(vfs.CrashCloneCfg{}), Unlogged: true})
			must(t, err)
			// The writes are numbered 0 to 9. The "a write" case adds write number 10.
			if kept := wantPrefix(t, after, 11); kept < 10 {
				t.Errorf("%d of 10 writes survived", kept)
			}
			must(t, after.Close())
			if name != "close" {
				must(t, e.Close())
			}
		})
	}
}

// TestUnloggedDiskErrorEndsTheProcess flushes to a full disk.
func TestUnloggedDiskErrorEndsTheProcess(t *testing.T) {
	for name, match := range map[string]func(path string) bool{"table": isTable, "manifest": isManifest} {
		t.Run(name, func(t *testing.T) {
			f := &faults{err: syscall.ENOSPC, match: func(op errorfs.Op) bool {
				return match(op.Path) && (isSync(op.Kind) || op.Kind == errorfs.OpFileWrite)
			}}
			disk := vfs.NewCrashableMem()
			p := newProcess()
			e, err := pebble.Open("store", pebble.Options{FS: f.wrap(disk), Unlogged: true, Fatal: p.fatal})
			require.NoError(t, err)
			require.NoError(t, writeSized(e, 0, 10, engine.Synced))
			f.on.Store(true)
			require.NoError(t, writeSized(e, 1, 10, engine.Buffered)) // in memory only
			diskErr := p.run(t, func() error { return writeSized(e, 2, 10, engine.Synced) })
			assert.ErrorIs(t, diskErr, syscall.ENOSPC)

			// At least write 0 must survive, since it was synced before the disk filled up.
			after, err := pebble.Open("store", pebble.Options{FS: disk.CrashClone(vfs.CrashCloneCfg{}), Unlogged: true})
			require.NoError(t, err)
			assert.Positive(t, wantPrefix(t, after, 3))
			require.NoError(t, after.Close())
		})
	}
}

// writeSized writes pair i and its mark as write does, but with durability d.
func writeSized(e engine.Engine, i, size int, d engine.Durability) error {
	value := make([]byte, max(size, 4))
	noise := rand.New(rand.NewPCG(uint64(i), 0))
	for j := range value {
		value[j] = byte(noise.Uint32())
	}
	copy(value, fmt.Sprintf("%04d", i))
	var b engine.Batch
	b.Put(engine.Default, key(i), value)
	b.Put(engine.Write, key(i), value[:4])
	return e.Write(&b, d)
}

// wantPrefix checks that the surviving writes of pairs 0 to n-1 are complete and form a prefix. It
// returns how many survived.
func wantPrefix(t *testing.T, e engine.Engine, n int) (kept int) {
	t.Helper()
	s, err := e.Snapshot()
	must(t, err)
	defer s.Close()
	for kept < n {
		if _, err := s.Get(engine.Default, key(kept)); errors.Is(err, engine.ErrNotFound) {
			break
		}
		kept++
	}
	wantWritten(t, e, kept)
	for i := kept; i < n; i++ {
		_, err := s.Get(engine.Default, key(i))
		_, markErr := s.Get(engine.Write, key(i))
		if !errors.Is(err, engine.ErrNotFound) || !errors.Is(markErr, engine.ErrNotFound) {
			t.Fatalf("write %d is lost, but write %d has survived: %v, %v", kept, i, err, markErr)
		}
	}
	return kept
}
