// Paths that a user has named, which may be links, devices or pipes, and may have other writers.

package atomicfile

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// maxLinks is the longest chain of symbolic links that Linux follows.
const maxLinks = 40

// Replace begins to replace or create the file at path. The new file has at most the permissions in
// perm. It is an error if the caller may not write to the old one.
//
// A symbolic link stays as it is, and its target is replaced or created. A device, a pipe or an
// open descriptor such as /dev/fd/3 can't be replaced, so each write goes directly to it.
func Replace(path string, perm fs.FileMode) (*File, error) {
	target, err := followLinks(path)
	if err != nil {
		return nil, cannotCreate(path, err)
	}
	old, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	switch {
	case err == nil && (isDescriptor(target) || !isRegular(old)):
		return &File{Handle: old}, nil
	case err == nil:
		_ = old.Close() // nothing was written
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	temp := filepath.Join(filepath.Dir(target), ".tinykv-"+rand.Text()+TempSuffix)
	handle, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return nil, cannotCreate(path, err)
	}
	return &File{Handle: handle, path: target, temp: temp, fs: OS, syncDir: syncDirIfPossible}, nil
}

// WriteFile replaces or creates the file at path, as Replace and Commit do.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	f, err := Replace(path, perm)
	if err != nil {
		return err
	}
	return f.commitWith(data)
}

// followLinks returns the path of the file that path refers to. Unlike filepath.EvalSymlinks, it
// accepts a file that doesn't exist yet, and it stops at a descriptor.
func followLinks(path string) (string, error) {
	for range maxLinks {
		dir, name := filepath.Split(path) // filepath.Dir would shorten link/.. to the wrong directory
		dir, err := filepath.EvalSymlinks(dir + ".")
		if err != nil {
			return "", err
		}
		path = filepath.Join(dir, name)
		info, err := os.Lstat(path)
		if err != nil || info.Mode()&fs.ModeSymlink == 0 || isDescriptor(path) {
			return path, nil // if Lstat has failed, opening the path reports why
		}
		if path, err = os.Readlink(path); err != nil {
			return "", err
		}
		if !filepath.IsAbs(path) {
			path = dir + string(filepath.Separator) + path
		}
	}
	return "", syscall.ELOOP
}

// isDescriptor reports whether a path, whose directory has no links, names an open descriptor.
func isDescriptor(path string) bool {
	return strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/")
}

func isRegular(f *os.File) bool {
	info, err := f.Stat()
	return err != nil || info.Mode().IsRegular() // if in doubt, leave the old content alone
}

// cannotCreate returns an error that names the user's path instead of a temporary file.
func cannotCreate(path string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	return &fs.PathError{Op: "create", Path: path, Err: err}
}

// syncDirIfPossible is SyncDir, except that it accepts a directory that can't be synced: the user
// may lack the permission to read it, and some network file systems lack the operation.
func syncDirIfPossible(dir string) error {
	err := SyncDir(OS, dir)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}
