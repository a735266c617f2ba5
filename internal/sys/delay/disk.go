// Files with slower syncs.

package delay

import (
	"math/rand/v2"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS returns a file system in which syncing a file takes a random time between 0.5 and 1.5 times
// mean. That time includes the real sync, unless the real sync takes longer. With a fixed time, the
// stores in a cluster would run in lockstep.
func FS(fs vfs.FS, mean time.Duration) vfs.FS {
	if mean == 0 {
		return fs
	}
	return disk{FS: fs, mean: mean}
}

type disk struct {
	vfs.FS
	mean time.Duration
}

// Unwrap implements vfs.FS.
func (d disk) Unwrap() vfs.FS { return d.FS }

// Create implements vfs.FS.
func (d disk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return d.slow(d.FS.Create(name, category))
}

// OpenReadWrite implements vfs.FS.
func (d disk) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.slow(d.FS.OpenReadWrite(name, category, opts...))
}

// ReuseForWrite implements vfs.FS.
func (d disk) ReuseForWrite(oldName, newName string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return d.slow(d.FS.ReuseForWrite(oldName, newName, category))
}

func (d disk) slow(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return file{File: f, mean: d.mean}, nil
}

type file struct {
	vfs.File
	mean time.Duration
}

// Sync implements vfs.File.
func (f file) Sync() error { return f.stretch(f.File.Sync) }

// SyncData implements vfs.File.
func (f file) SyncData() error { return f.stretch(f.File.SyncData) }

func (f file) stretch(sync func() error) error {
	end := time.Now().Add(f.mean/2 + rand.N(f.mean))
	err := sync()
	time.Sleep(time.Until(end))
	return err
}
