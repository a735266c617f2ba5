// A scheduler's data directory:
//
//	LOCK      held while a process uses the directory
//	FORMAT    the version of the records in etcd
//	member/   etcd's log and database

package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/internal/sys/atomicfile"
)

const (
	lockName   = "LOCK"
	formatName = "FORMAT"
	memberName = "member"

	// format changes whenever the names or contents of the records do. There are no migrations
	// before the first release.
	format = "tinykv scheduler, format 3\n"
)

// CheckDir reports whether dir contains scheduler data, without modifying it. A missing or empty
// directory has no data. CheckDir returns an error if dir belongs to another program or has a
// different format.
func CheckDir(dir string) (hasData bool, err error) {
	entries, err := atomicfile.List(vfs.Default, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot read the scheduler's directory %s (%w): choose another one", dir, err)
	}
	found, err := os.ReadFile(filepath.Join(dir, formatName))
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

// lockDir creates dir if it doesn't exist and locks it until the returned file is closed.
func lockDir(dir string) (*os.File, error) {
	if _, err := CheckDir(dir); err != nil {
		return nil, err
	}
	if err := atomicfile.MakeDir(vfs.Default, dir, 0o700); err != nil { // etcd expects only the owner to have access
		return nil, fmt.Errorf("cannot create the scheduler's directory %s (%w): choose another one", dir, err)
	}
	lock, err := lockFile(filepath.Join(dir, lockName))
	if err != nil {
		return nil, err
	}

	// Write the FORMAT file only on the first start. Otherwise, a restart on a full disk would fail
	// here.
	if _, err := os.Stat(filepath.Join(dir, formatName)); err == nil {
		return lock, nil
	}
	if err := atomicfile.Write(vfs.Default, filepath.Join(dir, formatName), []byte(format)); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot write to the scheduler's directory: %w", err), lock.Close())
	}
	return lock, nil
}
