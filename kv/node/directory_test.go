// A failed start removes the data directory it created. These tests check that no other directory
// is ever removed or overwritten.

package node

import (
	"context"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/node/datadir"
)

// failingList is a file system whose first List fails with err.
type failingList struct {
	vfs.FS
	err   error
	first sync.Once
}

func (f *failingList) List(dir string) (names []string, err error) {
	f.first.Do(func() { err = f.err })
	if err != nil {
		return nil, err
	}
	return f.FS.List(dir)
}

// withFailingList returns cfg with a file system whose first List fails with err.
func withFailingList(cfg Config, err error) Config {
	cfg.system = realSystem
	cfg.system.fs = &failingList{FS: realSystem.fs, err: err}
	return cfg
}

func TestFailedStartKeepsADirectoryItCouldNotList(t *testing.T) {
	cfg := config(t)
	cfg.Schedulers = []string{"127.0.0.1:1"}
	_, err := datadir.Open(realSystem.fs, cfg.DataDir, datadir.Wanted{Replicated: true, Engine: "pebble"})
	require.NoError(t, err)

	_, err = Start(step(t), withFailingList(cfg, syscall.EIO))
	require.ErrorIs(t, err, syscall.EIO)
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

// The first store has found the directory empty and is about to write IDENTITY. If the second store
// could start now, the first would overwrite its ids.
func TestSecondStoreCannotTakeANewDirectory(t *testing.T) {
	second := config(t)
	first := second
	first.system = realSystem
	first.system.fs = &stalledCreate{FS: realSystem.fs, stall: func() {
		n, err := Start(step(t), second)
		if err == nil {
			t.Cleanup(func() { assert.NoError(t, n.Close(context.Background())) })
		}
		assert.ErrorIs(t, err, datadir.ErrInUse, "starting the second store")
	}}
	start(t, first)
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

// A scheduler that has lost its state may reject a running store when that store registers again.
func TestCloseKeepsTheDirectoryOfARejectedStore(t *testing.T) {
	cfg := config(t)
	n, err := Start(step(t), cfg)
	require.NoError(t, err)
	n.registration.registered = false
	require.NoError(t, n.Close(step(t)))
	assert.DirExists(t, cfg.DataDir)
}
