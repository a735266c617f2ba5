// Directory: snapshot files for a real store.
//
//	name.tmp   a file being written
//	name       a committed file
//
// Package atomicfile makes a file durable when it is committed. A crash before that leaves
// name.tmp, which the next OpenDirectory removes.

// Pebble's file systems don't compile for the browser, where the course's scenes run a store.
//go:build !js

package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/internal/sys/atomicfile"
)

// flushBytes is how much may be written to a file before it is synced. Syncing a large snapshot
// only once, at the end, would delay raft log syncs.
const flushBytes = 8 << 20

// Directory is a Storage backed by its own directory.
type Directory struct {
	path  string
	files vfs.FS

	mu      sync.Mutex      // guards writers
	writers map[string]bool // the names of the files being written
}

// OpenDirectory opens the storage in a directory that no other process uses. It creates the
// directory, whose parent must exist, and removes uncommitted files. Errors come from the file
// system.
func OpenDirectory(files vfs.FS, path string) (*Directory, error) {
	d := &Directory{path: path, files: files, writers: map[string]bool{}}
	if err := d.prepare(); err != nil {
		return nil, fmt.Errorf("open the snapshot directory: %w", err)
	}
	return d, nil
}

// prepare creates the directory durably and removes temporary files.
func (d *Directory) prepare() error {
	if err := d.files.MkdirAll(d.path, 0o700); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(d.files, filepath.Dir(d.path)); err != nil {
		return err
	}
	names, err := d.files.List(d.path)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, atomicfile.TempSuffix) {
			continue
		}
		if err := d.files.Remove(filepath.Join(d.path, name)); err != nil {
			return err
		}
	}
	return nil
}

// Create implements Storage.
func (d *Directory) Create(name string) (Writer, error) {
	w, err := d.create(name)
	if err != nil {
		return nil, fmt.Errorf("create a snapshot file: %w", err)
	}
	return w, nil
}

func (d *Directory) create(name string) (*fileWriter, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	_, err := d.files.Stat(d.file(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	exists := err == nil
	if exists || d.writers[name] {
		return nil, fmt.Errorf("%s: %w", d.file(name), fs.ErrExist)
	}
	f, err := atomicfile.Create(d.files, d.file(name))
	if err != nil {
		return nil, err
	}
	d.writers[name] = true
	return &fileWriter{dir: d, name: name, file: f}, nil
}

// Open implements Storage.
func (d *Directory) Open(name string) (io.ReadCloser, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	return d.files.Open(d.file(name))
}

// Remove implements Storage. It doesn't sync the directory: if a crash brings the file back, the
// next start removes it.
func (d *Directory) Remove(name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	if err := d.files.Remove(d.file(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// List implements Storage. It ignores files whose names are not valid snapshot names.
func (d *Directory) List() ([]string, error) {
	names, err := d.files.List(d.path)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return checkName(name) != nil })
	slices.Sort(names)
	return names, nil
}

func (d *Directory) file(name string) string { return filepath.Join(d.path, name) }

// release records that the named file is no longer being written.
func (d *Directory) release(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.writers, name)
}

// fileWriter is the Writer for a Directory.
type fileWriter struct {
	dir      *Directory
	name     string
	file     *atomicfile.File
	unsynced int // bytes since the last sync
}

// Write implements Writer.
func (f *fileWriter) Write(p []byte) (int, error) {
	n, err := f.file.Write(bytes.Clone(p)) // a vfs.File may overwrite its input
	f.unsynced += n
	if err == nil && f.unsynced >= flushBytes {
		f.unsynced = 0
		err = f.file.Sync()
	}
	return n, err
}

// Commit implements Writer.
func (f *fileWriter) Commit() error {
	defer f.dir.release(f.name)
	if err := f.file.Commit(); err != nil {
		// The file may already have its name, without being durable.
		return fmt.Errorf("write a snapshot file: %w", errors.Join(err, f.dir.Remove(f.name)))
	}
	return nil
}

// Discard implements Writer.
func (f *fileWriter) Discard() error {
	defer f.dir.release(f.name)
	return f.file.Discard()
}
