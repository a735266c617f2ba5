// A wrapper around the file system that pebble uses. It terminates the process as soon as the disk
// reports an error, because pebble can't report such an error to a writer. Pebble retries a failed
// flush without backoff, and panics with a lock held when it can't write its log.
//
// One error does not come from the disk. Files and connections share the process's file descriptor
// limit. When the limit is reached, opening a file blocks until a descriptor is free, and so does
// the write that needs the file.

package pebble

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	openRetryInterval   = 10 * time.Millisecond
	openWarningInterval = 10 * time.Second
)

// disk implements vfs.FS.
type disk struct {
	vfs.FS
	log   *slog.Logger
	fatal func(error)   // Options.Fatal
	syncs atomic.Uint64 // counts syncs across all files

	damage atomic.Pointer[error] // the latest corruption found by a read or a compaction, or nil
}

// FileSystem returns the file system that an engine in dir would use. It is for a store's other
// files, which need the same error handling.
func FileSystem(dir string, opts Options) vfs.FS { return opts.withDefaults(dir).FS }

func (d *disk) Unwrap() vfs.FS { return d.FS }

func (d *disk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	// Pebble creates a new manifest, then a marker file that makes the manifest current, and only
	// then syncs the directory. After a power failure, the marker could survive without the
	// manifest, and the store would never start again. So sync the directory before creating the
	// marker.
	if strings.HasPrefix(d.PathBase(name), "marker.manifest.") {
		if err := d.syncDir(d.PathDir(name)); err != nil {
			return nil, err
		}
	}
	f, err := d.open(name, func() (vfs.File, error) { return d.FS.Create(name, c) })
	return f, d.check(name, err)
}

func (d *disk) syncDir(name string) error {
	dir, err := d.OpenDir(name)
	if err != nil {
		return d.check(name, err)
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Open treats every error except a missing file as fatal. A reader would mistake such an error for
// corruption, and the health report would then advise replacing a store whose files are intact.
func (d *disk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.open(name, func() (vfs.File, error) { return d.FS.Open(name, opts...) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return f, d.check(name, err)
}

func (d *disk) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.open(name, func() (vfs.File, error) { return d.FS.OpenReadWrite(name, c, opts...) })
}

func (d *disk) OpenDir(name string) (vfs.File, error) {
	return d.open(name, func() (vfs.File, error) { return d.FS.OpenDir(name) })
}

func (d *disk) Rename(oldName, newName string) error {
	return d.check(newName, d.FS.Rename(oldName, newName))
}

// ReuseForWrite renames a file and opens it. It doesn't call d.FS.ReuseForWrite, because the open
// may have to be retried until a file descriptor is free, and the rename can't be repeated.
func (d *disk) ReuseForWrite(oldName, newName string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Rename(oldName, newName); err != nil {
		return nil, err
	}
	f, err := d.OpenReadWrite(newName, c)
	return f, d.check(newName, err)
}

// open calls the given function, retrying as long as no file descriptor is free. It wraps the
// opened file so that errors on the file terminate the process.
func (d *disk) open(name string, open func() (vfs.File, error)) (vfs.File, error) {
	var warned time.Time
	for {
		f, err := open()
		if err == nil {
			return &file{File: f, name: name, disk: d}, nil
		}
		if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
			return nil, err
		}
		if time.Since(warned) >= openWarningInterval {
			warned = time.Now()
			d.log.Warn("waiting for a file descriptor: close connections, or raise the limit (ulimit -n)",
				"file", name, "err", err)
		}
		time.Sleep(openRetryInterval)
	}
}

// check terminates the process if err is not nil.
func (d *disk) check(name string, err error) error {
	if err != nil {
		d.fatal(fmt.Errorf("%s: %w", name, err))
	}
	return err
}

// file implements vfs.File for both files and directories.
type file struct {
	vfs.File
	name string
	disk *disk
}

func (f *file) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	return n, f.checkRead(err)
}

func (f *file) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	return n, f.checkRead(err)
}

func (f *file) checkRead(err error) error {
	if errors.Is(err, io.EOF) {
		return err // a truncated file, which pebble reports as corrupt
	}
	return f.disk.check(f.name, err)
}

func (f *file) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.disk.check(f.name, err)
}

func (f *file) WriteAt(p []byte, at int64) (int, error) {
	n, err := f.File.WriteAt(p, at)
	return n, f.disk.check(f.name, err)
}

// Preallocate is optional: pebble continues without it on a file system such as ext3, or if a
// signal interrupts the call.
func (f *file) Preallocate(at, length int64) error {
	err := f.File.Preallocate(at, length)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINTR) {
		return err
	}
	return f.disk.check(f.name, err)
}

func (f *file) Sync() error {
	f.disk.syncs.Add(1)
	return f.disk.check(f.name, f.File.Sync())
}

func (f *file) SyncData() error {
	f.disk.syncs.Add(1)
	return f.disk.check(f.name, f.File.SyncData())
}

func (f *file) SyncTo(length int64) (fullSync bool, err error) {
	fullSync, err = f.File.SyncTo(length)
	return fullSync, f.disk.check(f.name, err)
}

func (f *file) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	return info, f.disk.check(f.name, err)
}

// Close may report a failed write, for example on NFS. Pebble would panic on that error if the file
// is a log or a blob file.
func (f *file) Close() error {
	err := f.File.Close()
	if errors.Is(err, fs.ErrClosed) {
		return err // closing a file twice says nothing about the disk
	}
	return f.disk.check(f.name, err)
}
