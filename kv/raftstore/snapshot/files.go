// The file operations that Directory needs. Tests replace them by a file system that fails and crashes.

package snapshot

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"tinykv/kv/sys/atomicfile"
)

// files are file system operations on full paths. Errors are those of package os.
type files interface {
	makeDir(path string) error // no error if it exists
	syncDir(path string) error
	list(path string) ([]string, error)
	exists(path string) (bool, error)
	create(path string) (file, error) // fs.ErrExist if it exists
	open(path string) (io.ReadCloser, error)
	rename(from, to string) error
	remove(path string) error
}

// file is a file that is being written.
type file interface {
	io.WriteCloser
	Sync() error
}

// osFiles implements files with package os.
type osFiles struct{}

func (osFiles) makeDir(path string) error {
	if err := os.Mkdir(path, 0o755); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

func (osFiles) syncDir(path string) error { return atomicfile.SyncDir(path) }

func (osFiles) list(path string) ([]string, error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, nil
}

func (osFiles) exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (osFiles) create(path string) (file, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
}

func (osFiles) open(path string) (io.ReadCloser, error) { return os.Open(path) }
func (osFiles) rename(from, to string) error            { return os.Rename(from, to) }
func (osFiles) remove(path string) error                { return os.Remove(path) }
