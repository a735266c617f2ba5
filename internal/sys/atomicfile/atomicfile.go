// Package atomicfile replaces files in such a way that no failure leaves a partial one.
//
//	write a temporary file ─► sync it ─► rename it to PATH ─► sync the directory ─► Commit returns
//
// After an error or a crash at any point, PATH holds either the old or the new content in full.
// Create and Write are for a directory that the caller has locked. Replace is for any other path.
package atomicfile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// TempSuffix is the suffix of the file that a crash may leave next to PATH. The next Create or
// Write for PATH replaces that file.
const TempSuffix = ".tmp"

// Handle is an open file or directory.
type Handle interface {
	io.WriteCloser
	Sync() error
}

// FS is a file system: OS, or any vfs.FS from Pebble. The type parameters stand for vfs.File and
// vfs.DiskWriteCategory, so that a program can use this package without linking Pebble.
type FS[H Handle, Category ~string] interface {
	Create(path string, category Category) (H, error)
	OpenDir(path string) (H, error)
	Rename(from, to string) error
	Remove(path string) error
}

// File is the new content of a file. The caller writes to it, and then calls Commit or Discard.
type File struct {
	Handle
	path string
	temp string // "" if Handle is the destination itself, such as a pipe
	fs   interface {
		Rename(from, to string) error
		Remove(path string) error
	}
	syncDir func(path string) error
	ended   bool // Commit or Discard has been called
}

// Create begins to replace or create the file at path. There must be no other writer for that path.
func Create[H Handle, C ~string](fs FS[H, C], path string) (*File, error) {
	temp := path + TempSuffix
	handle, err := fs.Create(temp, "unspecified")
	if err != nil {
		return nil, err
	}
	syncDir := func(dir string) error { return SyncDir(fs, dir) }
	return &File{Handle: handle, path: path, temp: temp, fs: fs, syncDir: syncDir}, nil
}

// Write replaces or creates the file at path, as Create and Commit do.
func Write[H Handle, C ~string](fs FS[H, C], path string, data []byte) error {
	f, err := Create(fs, path)
	if err != nil {
		return err
	}
	return f.commitWith(bytes.Clone(data)) // a vfs.File may overwrite its input
}

func (f *File) commitWith(data []byte) error {
	if _, err := f.Write(data); err != nil {
		return errors.Join(err, f.Discard())
	}
	return f.Commit()
}

// Commit puts the new content in place. If it returns nil, that content is durable. After an error,
// the path holds either the old or the new content.
func (f *File) Commit() error {
	f.ended = true
	if f.temp == "" {
		return f.Close()
	}
	err := errors.Join(f.Sync(), f.Close())
	if err == nil {
		err = f.fs.Rename(f.temp, f.path)
	}
	if err != nil {
		return errors.Join(err, f.fs.Remove(f.temp))
	}
	return f.syncDir(filepath.Dir(f.path))
}

// Discard drops the new content. It does nothing after Commit, so it can be deferred.
func (f *File) Discard() error {
	if f.ended {
		return nil
	}
	f.ended = true
	if f.temp == "" {
		return f.Close()
	}
	return errors.Join(f.Close(), f.fs.Remove(f.temp))
}

// OS is the real file system. Only their owner can read the files that it creates. vfs.Default
// leaves that to the umask, which has no effect in a directory with a default ACL.
var OS FS[*os.File, string] = osFS{}

type osFS struct{}

func (osFS) Create(path string, _ string) (*os.File, error) {
	_ = os.Remove(path) // if a file remains, OpenFile reports it
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

func (osFS) OpenDir(path string) (*os.File, error) { return os.Open(path) }
func (osFS) Rename(from, to string) error          { return os.Rename(from, to) }
func (osFS) Remove(path string) error              { return os.Remove(path) }
