// A scheduler's data directory:
//
//	LOCK      held while a process uses the directory
//	FORMAT    the version of the records in etcd
//	member/   etcd's log and database, and the database's checksum

package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/etcd/server/v3/storage/datadir"

	"tinykv/internal/sys/atomicfile"
	"tinykv/internal/sys/filelock"
)

const (
	lockName   = "LOCK"
	formatName = "FORMAT"
	memberName = "member"

	// format changes whenever the names or contents of the records do. A new format needs a
	// migration from this one.
	format = "tinykv scheduler, format 3\n"
)

// CheckDir reports whether dir contains scheduler data, without modifying it. A missing or empty
// directory has no data. CheckDir returns an error if dir belongs to another program or has a
// different format.
func CheckDir(dir string) (hasData bool, err error) {
	// Clean the path as filepath.Join does. Otherwise link/../data would name two directories.
	entries, err := atomicfile.List(vfs.Default, filepath.Clean(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, unreadable(dir, err)
	}
	found, err := os.ReadFile(filepath.Join(dir, formatName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, unreadable(dir, err)
	}
	hasFormat := err == nil
	if hasFormat && string(found) != format {
		return false, fmt.Errorf(
			"the scheduler's directory %s has a different format: run the version of TinyKV that wrote it, or start "+
				"a new cluster in empty directories; tinykv backup and restore can move the data", dir)
	}
	for _, name := range entries {
		switch {
		case hasFormat:
			// The directory belongs to a scheduler. Any file name is allowed, because a killed
			// process may have left temporary etcd files behind.
			hasData = hasData || name == memberName
		case name == lockName, name == formatName+atomicfile.TempSuffix:
			// The first start was interrupted before it wrote the FORMAT file.
		default:
			return false, fmt.Errorf(
				"%s is not a scheduler's directory (it contains %s): choose another one, or an empty one", dir, name)
		}
	}
	return hasData, nil
}

// unreadable returns the error for a failed read in the scheduler's directory.
func unreadable(dir string, err error) error {
	return fmt.Errorf("cannot read the scheduler's directory %s (%w): %s", dir, err, atomicfile.Advice(err))
}

// unwritable returns the error for a failed write in the scheduler's directory.
func unwritable(dir string, err error) error {
	return fmt.Errorf("cannot write to the scheduler's directory %s (%w): %s", dir, err, atomicfile.RepairAdvice)
}

// lockDir creates dir if it doesn't exist and locks it until the lock is closed.
func lockDir(dir string) (*filelock.Lock, error) {
	hasData, err := CheckDir(dir)
	if err != nil {
		return nil, err
	}
	if !hasData {
		return lockNewDir(dir)
	}
	lock, err := lockFile(dir, filepath.Join(dir, lockName))
	if err != nil {
		return nil, err
	}
	if err := checkDatabaseUnlocked(dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// lockNewDir is lockDir for a directory without data. Only the first start writes the FORMAT file,
// so that a restart on a full disk doesn't fail here.
func lockNewDir(dir string) (*filelock.Lock, error) {
	if err := atomicfile.MakeDir(vfs.Default, dir, 0o700); err != nil { // etcd expects only the owner to have access
		return nil, fmt.Errorf("cannot create the scheduler's directory %s (%w): choose another one", dir, err)
	}
	lock, err := lockFile(dir, filepath.Join(dir, lockName))
	if err != nil {
		return nil, err
	}
	if err := atomicfile.Write(atomicfile.OS, filepath.Join(dir, formatName), []byte(format)); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot write to the scheduler's directory: %w", err), lock.Close())
	}
	return lock, nil
}

// lockFile opens or creates the file at path and locks it. dir is the scheduler's directory.
func lockFile(dir, path string) (*filelock.Lock, error) {
	lock, err := filelock.Create(path)
	switch {
	case errors.Is(err, filelock.ErrLocked):
		return nil, fmt.Errorf("the scheduler's directory %s is in use by another process: stop it or choose another "+
			"directory", dir)
	case errors.As(err, new(*fs.PathError)):
		return nil, unwritable(dir, err)
	case err != nil:
		return nil, fmt.Errorf("cannot lock the scheduler's directory %s (%w): check that its disk works and supports "+
			"locks, then restart", dir, err)
	}
	return lock, nil
}

// checkDatabaseUnlocked returns an error if another process has etcd's database open. That is
// possible if someone has deleted the LOCK file, and etcd would wait silently for that process.
func checkDatabaseUnlocked(dir string) error {
	path := datadir.ToBackendFileName(dir)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return unreadable(dir, err)
	}
	database, err := lockFile(dir, path)
	if err != nil {
		return err
	}
	return database.Close()
}
