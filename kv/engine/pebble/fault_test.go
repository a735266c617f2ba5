// Tests for disk errors and power failures: the process stops, and no acknowledged write is lost.
//
// The tests use pebble's in-memory file system. Its CrashClone returns an image: a copy of the disk
// as a power failure would leave it, with all synced data and UnsyncedDataPercent of the rest.

package pebble_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
	"tinykv/kv/engine/pebble"
)

// faults makes the file system operations selected by match fail with err. They fail only while the
// on field is true.
type faults struct {
	on    atomic.Bool
	err   error
	match func(errorfs.Op) bool
}

func (f *faults) wrap(fs vfs.FS) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if f.on.Load() && f.match(op) {
			return f.err
		}
		return nil
	}))
}

// process simulates an engine's process, which exits on a disk error.
type process struct{ end chan error }

func newProcess() *process { return &process{make(chan error, 1)} }

// fatal can be used as Options.Fatal. It never returns, as if the process had exited.
func (p *process) fatal(err error) {
	select {
	case p.end <- err:
	default:
	}
	select {}
}

// run runs f. If a disk error terminates the process, run returns that error.
func (p *process) run(t *testing.T, f func() error) (diskErr error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		require.NoError(t, err)
		return nil
	case err := <-p.end:
		return err
	}
}

func isLog(path string) bool { return strings.HasSuffix(path, ".log") }

func isTable(path string) bool { return strings.HasSuffix(path, ".sst") }

func isManifest(path string) bool { return strings.Contains(path, "MANIFEST") }

// TestDiskErrorEndsTheProcess makes one kind of operation fail while an engine writes logs, tables
// and manifests.
func TestDiskErrorEndsTheProcess(t *testing.T) {
	for name, match := range map[string]func(errorfs.Op) bool{
		"log_sync":       func(op errorfs.Op) bool { return isLog(op.Path) && isSync(op.Kind) },
		"log_write":      func(op errorfs.Op) bool { return isLog(op.Path) && op.Kind == errorfs.OpFileWrite },
		"log_create":     func(op errorfs.Op) bool { return isLog(op.Path) && op.Kind == errorfs.OpCreate },
		"table_write":    func(op errorfs.Op) bool { return isTable(op.Path) && op.Kind == errorfs.OpFileWrite },
		"table_create":   func(op errorfs.Op) bool { return isTable(op.Path) && op.Kind == errorfs.OpCreate },
		"table_stat":     func(op errorfs.Op) bool { return isTable(op.Path) && op.Kind == errorfs.OpFileStat },
		"manifest_write": func(op errorfs.Op) bool { return isManifest(op.Path) && op.Kind == errorfs.OpFileWrite },
		"manifest_sync":  func(op errorfs.Op) bool { return isManifest(op.Path) && isSync(op.Kind) },
	} {
		t.Run(name, func(t *testing.T) {
			f := &faults{err: syscall.ENOSPC, match: match}
			disk := vfs.NewCrashableMem()
			p := newProcess()
			e, err := pebble.Open("store", pebble.Options{FS: f.wrap(disk), Fatal: p.fatal})
			require.NoError(t, err)

			// Write a little without faults, then write with faults until the process exits.
			acknowledged := 0
			for ; acknowledged < 20; acknowledged++ {
				require.NoError(t, write(e, acknowledged, 1<<10))
			}
			f.on.Store(true)
			var failure error
			for ; acknowledged < 400; acknowledged++ { // up to 40 MiB: several logs, tables and compactions
				failure = p.run(t, func() error { return write(e, acknowledged, 100<<10) })
				if failure != nil {
					break
				}
			}
			require.ErrorIs(t, failure, syscall.ENOSPC)

			// All acknowledged writes survive, whether none or half of the unsynced data does.
			rng := rand.New(rand.NewPCG(1, 1))
			for _, image := range []*vfs.MemFS{
				disk.CrashClone(vfs.CrashCloneCfg{}),
				disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}),
			} {
				e, err := pebble.Open("store", pebble.Options{FS: image})
				require.NoError(t, err)
				wantWritten(t, e, acknowledged)
				require.NoError(t, e.Close())
			}
		})
	}
}

func TestFailedPreallocationIsFatalOnlyIfTheDiskIsAtFault(t *testing.T) {
	for injected, want := range map[error]error{
		syscall.EOPNOTSUPP: nil, syscall.ENOSYS: nil, syscall.EINTR: nil,
		syscall.ENOSPC: syscall.ENOSPC, syscall.EIO: syscall.EIO,
	} {
		f := &faults{err: injected, match: func(op errorfs.Op) bool { return op.Kind == errorfs.OpFilePreallocate }}
		f.on.Store(true)
		var fatal error
		disk := pebble.FileSystem("store", pebble.Options{
			FS:    f.wrap(vfs.NewMem()),
			Fatal: func(err error) { fatal = err },
		})
		file, err := disk.Create("1.log", vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		assert.ErrorIs(t, file.Preallocate(0, 1<<20), injected)
		assert.ErrorIs(t, fatal, want, "the error that ends the process")
		require.NoError(t, file.Close())
	}
}

// The file is intact, so the error must not be reported as corruption.
func TestFailedOpenOfATableEndsTheProcess(t *testing.T) {
	f := &faults{err: syscall.EIO, match: func(op errorfs.Op) bool {
		return isTable(op.Path) && op.Kind == errorfs.OpOpen
	}}
	f.on.Store(true)
	p := newProcess()
	diskErr := p.run(t, func() error {
		e, err := pebble.Open("store", pebble.Options{FS: f.wrap(vfs.NewMem()), Fatal: p.fatal, Unlogged: true})
		if err != nil {
			return err
		}
		var b engine.Batch
		b.Put(engine.Default, []byte("a"), []byte("1"))
		if err := e.Write(&b, engine.Synced); err != nil { // without a log, this writes a table
			return err
		}
		s, err := e.Snapshot()
		if err != nil {
			return err
		}
		_, err = s.Get(engine.Default, []byte("a"))
		return err
	})
	assert.ErrorIs(t, diskErr, syscall.EIO)
}

// failingClose is a file system whose new files report an error when they are closed.
type failingClose struct{ vfs.FS }

func (f failingClose) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	return failingCloseFile{file}, err
}

type failingCloseFile struct{ vfs.File }

func (f failingCloseFile) Close() error { return errors.Join(f.File.Close(), syscall.EIO) }

func TestFailedCloseEndsTheProcess(t *testing.T) {
	var fatal error
	disk := pebble.FileSystem("store", pebble.Options{
		FS:    failingClose{vfs.NewMem()},
		Fatal: func(err error) { fatal = err },
	})
	file, err := disk.Create("1.log", vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	require.ErrorIs(t, file.Close(), syscall.EIO)
	assert.ErrorIs(t, fatal, syscall.EIO)
}

// If Open returned the error instead, a compaction that it had started could panic.
func TestFailedRenameDuringAStartEndsTheProcess(t *testing.T) {
	f := &faults{err: syscall.EIO, match: func(op errorfs.Op) bool { return op.Kind == errorfs.OpRename }}
	f.on.Store(true)
	p := newProcess()
	diskErr := p.run(t, func() error {
		_, err := pebble.Open("store", pebble.Options{FS: f.wrap(vfs.NewMem()), Fatal: p.fatal})
		return err
	})
	assert.ErrorIs(t, diskErr, syscall.EIO)
}

// Each Open writes a new manifest. The test takes crash images before each sync during Open. An
// image may be missing any new file whose directory hasn't been synced yet. Each image must open
// and must contain the pair written earlier.
func TestPowerFailureDuringAStartLosesNothing(t *testing.T) {
	disk := vfs.NewCrashableMem()
	rng := rand.New(rand.NewPCG(1, 1))
	e, err := pebble.Open("store", pebble.Options{FS: disk})
	require.NoError(t, err)
	require.NoError(t, write(e, 0, 1<<10))
	require.NoError(t, e.Close())

	var mu sync.Mutex // guards images and rng
	var images []*vfs.MemFS
	crashAtSyncs := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !isSync(op.Kind) {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		for range 16 { // each image keeps a different random subset of the unsynced data
			images = append(images, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
		}
		return nil
	})
	e, err = pebble.Open("store", pebble.Options{FS: errorfs.Wrap(disk, crashAtSyncs)})
	require.NoError(t, err)
	require.NoError(t, e.Close())
	for _, image := range images {
		e, err := pebble.Open("store", pebble.Options{FS: image})
		require.NoError(t, err)
		wantWritten(t, e, 1)
		require.NoError(t, e.Close())
	}
}

// TestWritesWaitForFileDescriptors makes each file open fail a few times with "too many open
// files".
func TestWritesWaitForFileDescriptors(t *testing.T) {
	var opens atomic.Int64
	f := &faults{err: syscall.EMFILE, match: func(op errorfs.Op) bool {
		switch op.Kind {
		case errorfs.OpCreate, errorfs.OpOpen, errorfs.OpOpenDir, errorfs.OpReuseForWrite:
			return opens.Add(1)%4 != 0 // three out of four attempts fail
		}
		return false
	}}
	f.on.Store(true)
	p := newProcess()
	e, err := pebble.Open("store", pebble.Options{FS: f.wrap(vfs.NewMem()), Fatal: p.fatal})
	require.NoError(t, err)
	const writes = 400
	for i := range writes {
		require.NoError(t, p.run(t, func() error { return write(e, i, 100<<10) }))
	}
	assert.Greater(t, opens.Load(), int64(50)) // confirms that the writes did open files
	wantWritten(t, e, writes)
	require.NoError(t, e.Close())
}

// TestCrashLosesNothingSynced copies the disk during writes, as a power failure would leave it.
func TestCrashLosesNothingSynced(t *testing.T) {
	disk := vfs.NewCrashableMem()
	e, err := pebble.Open("store", pebble.Options{FS: disk})
	must(t, err)
	var written atomic.Int64
	done := make(chan error, 1)
	const writes = 300
	go func() {
		for i := range writes {
			if err := write(e, i, 60<<10); err != nil { // 18 MiB: several logs and tables
				done <- err
				return
			}
			written.Store(int64(i + 1))
		}
		done <- nil
	}()
	rng := rand.New(rand.NewPCG(2, 2))

	// Take images at regular intervals during the writes. They keep 0, 9, ... 99 percent of the
	// unsynced data.
	const images = 12
	for i := range images {
		crashAt := int64(i * writes / images)
		for written.Load() < crashAt {
			time.Sleep(time.Millisecond) // the writer runs in real time
		}
		acknowledged := int(written.Load())
		image := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: i * 9, RNG: rng})
		after, err := pebble.Open("store", pebble.Options{FS: image})
		if err != nil {
			t.Fatalf("open after a crash and %d acknowledged writes: %v", acknowledged, err)
		}
		wantWritten(t, after, acknowledged)
		must(t, after.Close())
	}
	must(t, <-done)
	must(t, e.Close())
}

func TestReadErrorEndsTheProcess(t *testing.T) {
	f := &faults{err: syscall.EIO, match: func(op errorfs.Op) bool {
		return isTable(op.Path) && op.Kind == errorfs.OpFileReadAt
	}}
	disk := vfs.NewMem()
	p := newProcess()
	for range 2 { // the second time, the log becomes a table
		e, err := pebble.Open("store", pebble.Options{FS: disk})
		require.NoError(t, err)
		require.NoError(t, write(e, 7, 1<<10))
		require.NoError(t, e.Close())
	}
	e, err := pebble.Open("store", pebble.Options{FS: f.wrap(disk), Fatal: p.fatal})
	require.NoError(t, err)
	f.on.Store(true)
	diskErr := p.run(t, func() error {
		s, err := e.Snapshot()
		if err == nil {
			_, err = s.Get(engine.Default, key(7))
		}
		return err
	})
	assert.ErrorIs(t, diskErr, syscall.EIO)
}

func isSync(k errorfs.OpKind) bool {
	return k == errorfs.OpFileSync || k == errorfs.OpFileSyncData || k == errorfs.OpFileSyncTo
}

func key(i int) []byte { return fmt.Appendf(nil, "key%04d", i) }

// write writes pair i and its mark in one synced batch. The value consists of size incompressible
// bytes and begins with i as four digits. The mark is those four digits, stored under the same key
// in the Write column family. It lets a test detect a batch that only partly survived.
func write(e engine.Engine, i, size int) error {
	rng := rand.New(rand.NewPCG(uint64(i), 0))
	value := make([]byte, size)
	enginetest.Noise(rng, value)
	copy(value, fmt.Sprintf("%04d", i))
	var b engine.Batch
	b.Put(engine.Default, key(i), value)
	b.Put(engine.Write, key(i), value[:4])
	return e.Write(&b, engine.Synced)
}

// wantWritten checks that pairs 0 to n-1 exist and that every batch is either complete or absent.
func wantWritten(t *testing.T, e engine.Engine, n int) {
	t.Helper()
	s, err := e.Snapshot()
	must(t, err)
	defer s.Close()
	for i := range n + 3 { // also check a few later batches, which may exist even though unacknowledged
		got, err := s.Get(engine.Default, key(i))
		mark, markErr := s.Get(engine.Write, key(i))
		if errors.Is(err, engine.ErrNotFound) != errors.Is(markErr, engine.ErrNotFound) {
			t.Fatalf("batch %d is incomplete: %v, %v", i, err, markErr)
		}
		if i >= n {
			continue
		}
		bothRead := err == nil && markErr == nil
		if !bothRead || string(got[:4]) != string(mark) {
			t.Fatalf("of %d acknowledged writes, number %d is missing: %v, %v", n, i, err, markErr)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
