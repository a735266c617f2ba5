// A failed first start removes the store's own files. These tests check that nothing else is ever
// removed or overwritten.

package node

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
	"tinykv/kv/node/datadir"
)

// The first start wrote IDENTITY and then crashed.
func TestFailedStartKeepsADirectoryItDidNotCreate(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{"127.0.0.1:1"}
	_, err := datadir.Open(realSystem.fs, cfg.DataDir, datadir.Wanted{Replicated: true, Engine: "pebble"})
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = Start(ctx, cfg)
	require.ErrorContains(t, err, "context canceled")
	assert.FileExists(t, filepath.Join(cfg.DataDir, "IDENTITY"))
}

// stalledCreate is a file system that calls stall before it creates its first file.
type stalledCreate struct {
	vfs.FS
	stall func()
	first sync.Once
}

func (f *stalledCreate) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f.first.Do(f.stall)
	return f.FS.Create(name, category)
}

// withStalledCreate returns cfg with a file system that calls stall when the store has found its
// directory empty and is about to write IDENTITY.
func withStalledCreate(cfg Config, stall func()) Config {
	cfg.system = realSystem
	cfg.system.fs = &stalledCreate{FS: realSystem.fs, stall: stall}
	return cfg
}

// If the second store could start, the first would overwrite its ids.
func TestSecondStoreCannotTakeANewDirectory(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs flock")
	}
	cfg := config(t)
	var secondErr error
	start(t, withStalledCreate(cfg, func() {
		var second *Node
		if second, secondErr = Start(step(t), cfg); secondErr == nil {
			assert.NoError(t, second.Close(step(t)))
		}
	}))
	assert.ErrorIs(t, secondErr, datadir.ErrInUse)
}

// The store finds no directory, but another store uses it before this one gets the lock.
func TestFailedStartKeepsADirectoryThatAnotherStoreHasClaimed(t *testing.T) {
	cfg := config(t)
	cfg.system = realSystem
	cfg.system.lock = func(path string) (func() error, error) {
		dir, err := datadir.Open(realSystem.fs, path, datadir.Wanted{Engine: "pebble"})
		require.NoError(t, err)
		require.NoError(t, dir.Join(datadir.IDs{ClusterID: 7, StoreID: 1}))
		return datadir.Lock(path)
	}

	_, err := Start(step(t), cfg)
	require.Error(t, err, "the directory doesn't have the scheduler's data")
	assert.FileExists(t, filepath.Join(cfg.DataDir, "IDENTITY"))
}

// Another store, which the directory lock failed to exclude, is the first to open the engine.
func TestFailedStartKeepsADirectoryWhoseEngineIsInUse(t *testing.T) {
	cfg := config(t)
	_, err := Start(step(t), withStalledCreate(cfg, func() {
		db, err := open.Open("pebble", filepath.Join(cfg.DataDir, "engine"), open.Options{})
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, db.Close()) })
	}))
	require.ErrorIs(t, err, engine.ErrInUse)
	assert.DirExists(t, filepath.Join(cfg.DataDir, "engine"))
}

// While a new store waits for its scheduler, someone starts that scheduler in a subdirectory.
func TestFailedStartKeepsFilesItDidNotCreate(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{"127.0.0.1:1"}
	foreign := filepath.Join(cfg.DataDir, "scheduler")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	_, err := Start(ctx, withStalledCreate(cfg, func() {
		require.NoError(t, os.Mkdir(foreign, 0o755))
		interrupt()
	}))
	require.ErrorContains(t, err, "context canceled")

	left, err := realSystem.fs.List(cfg.DataDir)
	require.NoError(t, err)
	assert.Equal(t, []string{"scheduler"}, left)
}

// To the system, link/.. is the parent of the link's target. To filepath.Join, it is the link's own
// directory. The store must not find one of them empty and then clean up the other.
func TestFailedStartKeepsFilesBehindALinkAndDots(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Symlink(t.TempDir(), filepath.Join(dir, "link")))
	foreign := filepath.Join(dir, "data", "snapshots")
	require.NoError(t, os.MkdirAll(foreign, 0o755))

	cfg := config(t)
	cfg.Schedulers = []string{"127.0.0.1:1"}
	cfg.DataDir = dir + "/link/../data"
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Start(ctx, cfg)
	assert.ErrorContains(t, err, "is not a data directory")
	assert.DirExists(t, foreign)
}

// A scheduler that has lost its state may reject a running store when that store registers again.
func TestCloseKeepsTheDirectoryOfARejectedStore(t *testing.T) {
	cfg := config(t)
	n, err := Start(step(t), cfg)
	require.NoError(t, err)
	n.registration.registered = false
	require.NoError(t, n.Close(step(t)))
	assert.DirExists(t, cfg.DataDir)
}

// Each case makes one operation fail on one of a restarting store's files. The files are intact, so
// the error must not advise giving them up.
func TestReadErrorDuringAStartAdvisesARepair(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{startScheduler(t)}
	n := start(t, cfg)
	require.NoError(t, n.Close(step(t)))
	require.NoError(t, os.WriteFile(n.dir.Recovery(), []byte("{}"), 0o600))

	for name, kind := range map[string]errorfs.OpKind{
		"IDENTITY": errorfs.OpFileRead,
		"engine":   errorfs.OpList,
		"raft":     errorfs.OpList,
		"RECOVERY": errorfs.OpFileRead,
	} {
		cfg.system = realSystem
		cfg.system.fs = errorfs.Wrap(realSystem.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == kind && filepath.Base(op.Path) == name {
				return syscall.EIO
			}
			return nil
		}))
		_, err := Start(step(t), cfg)
		assert.ErrorIs(t, err, syscall.EIO, name)
		assert.ErrorContains(t, err, "repair the disk or fix the permissions, then restart", name)
	}
}

func TestSurvivorIsNotGivenUpForAnUnreadableFile(t *testing.T) {
	failed := func(cause error) error { return &os.PathError{Op: "open", Path: "snapshots/1", Err: cause} }
	assert.Contains(t, adviseSurvivor(failed(syscall.EIO)), "repair the disk")
	assert.Contains(t, adviseSurvivor(failed(syscall.ENOENT)), "remove-failed-stores")
}

func TestDirectoryThatCannotBeOpenedAdvisesARepair(t *testing.T) {
	cfg := config(t)
	cfg.DataDir = filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.Symlink(cfg.DataDir, cfg.DataDir)) // even root can't open a link to itself
	_, err := Start(step(t), cfg)
	assert.ErrorContains(t, err, "repair the disk or fix the permissions, then restart")
}
