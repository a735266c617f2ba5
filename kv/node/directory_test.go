// A failed start removes the data directory it created. These tests check that no other directory
// is ever removed.

package node

import (
	"context"
	"io/fs"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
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

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = Start(ctx, withFailingList(cfg, syscall.EIO))
	require.ErrorContains(t, err, "context canceled")
	assert.DirExists(t, cfg.DataDir)
}

// Two stores start at the same time, and both find that the directory doesn't exist yet. The other
// store is the first to open the engine.
func TestFailedStartKeepsADirectoryThatIsInUse(t *testing.T) {
	cfg := config(t)
	dir, err := datadir.Open(realSystem.fs, cfg.DataDir, datadir.Wanted{Engine: "pebble"})
	require.NoError(t, err)
	db, err := open.Open("pebble", dir.Engine(), open.Options{})
	require.NoError(t, err)
	defer db.Close()

	_, err = Start(step(t), withFailingList(cfg, fs.ErrNotExist))
	require.ErrorIs(t, err, engine.ErrInUse)
	assert.DirExists(t, cfg.DataDir)
}

// The same race, but the other store has already joined a cluster.
func TestFailedStartKeepsADirectoryThatAnotherStoreHasClaimed(t *testing.T) {
	cfg := config(t)
	dir, err := datadir.Open(realSystem.fs, cfg.DataDir, datadir.Wanted{Engine: "pebble"})
	require.NoError(t, err)
	require.NoError(t, dir.Join(datadir.IDs{ClusterID: 7, StoreID: 1}))

	_, err = Start(step(t), withFailingList(cfg, fs.ErrNotExist))
	require.Error(t, err, "the directory doesn't have the scheduler's data")
	assert.DirExists(t, cfg.DataDir)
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
