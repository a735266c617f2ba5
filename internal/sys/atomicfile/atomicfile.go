// Package atomicfile replaces small files in such a way that a crash can't corrupt them.
//
//	write PATH.tmp ─► sync PATH.tmp ─► rename to PATH ─► sync the directory ─► Write returns
//
// After a crash at any point, PATH holds either the old or the new content in full.
package atomicfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TempSuffix is the suffix of the file that a crash may leave next to PATH. The next Write to PATH
// replaces that file.
const TempSuffix = ".tmp"

// Write replaces the content of the file at path, creating the file if necessary. If it returns
// nil, the new content is durable. After an error, the file holds either the old or the new
// content.
func Write(fs vfs.FS, path string, data []byte) error {
	temp := path + TempSuffix
	err := writeSynced(fs, temp, data)
	if err == nil {
		err = fs.Rename(temp, path)
	}
	if err != nil {
		_ = fs.Remove(temp) // frees the space if the disk is full
		return err
	}
	return SyncDir(fs, filepath.Dir(path))
}

func writeSynced(fs vfs.FS, path string, data []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(bytes.Clone(data)) // a vfs.File may overwrite its input
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// MakeDir durably creates a directory and any missing parents by syncing the parent of each new
// directory. Without that sync, a power failure could lose the directory, along with all the synced
// files in it. MakeDir returns an error if CheckLocal rejects the path.
func MakeDir(fs vfs.FS, path string, mode os.FileMode) error {
	if err := CheckLocal(path); err != nil {
		return err
	}
	parent := filepath.Dir(filepath.Clean(path))
	_, err := fs.Stat(path)
	if err == nil {
		// The path exists, but an earlier call may have crashed before syncing. Ignore sync errors,
		// because the parent of a mount point may reject a sync.
		_ = SyncDir(fs, parent)
		return fs.MkdirAll(path, mode) // fails if the path is not a directory
	}
	if !errors.Is(err, os.ErrNotExist) || parent == path {
		return err
	}
	if err := MakeDir(fs, parent, mode); err != nil {
		return err
	}
	if err := fs.MkdirAll(path, mode); err != nil {
		return err
	}
	return SyncDir(fs, parent)
}

// SyncDir makes a directory's entries durable: which files it contains, and their names.
func SyncDir(fs vfs.FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
