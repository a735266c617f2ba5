// The data directory of a scheduler:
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

	// format changes with the names and the content of the records. There are no migrations before
	// the first release.
	format = "tinykv scheduler, format 3\n"
)

// CheckDir reports whether a scheduler has data in dir. It changes nothing. A directory that is
// missing or empty has no data. It is an error if dir belongs to another program, or has another
// format.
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
			// The directory is a scheduler's. Any file name is allowed, because a process that was
			// killed may have left temporary files of etcd.
			hasData = hasData || name == memberName
		case name == lockName, name == formatName+atomicfile.TempSuffix:
			// A first start was interrupted before it had written the FORMAT file.
		default:
			return false, fmt.Errorf(
				"%s is not a scheduler's directory (it contains %s): choose another one, or an empty one", dir, name)
		}
	}
	return hasData, nil
}

// lockDir creates dir if it doesn't exist, and locks it until the returned file is closed.
func lockDir(dir string) (*os.File, error) {
	if _, err := CheckDir(dir); err != nil {
		return nil, err
	}
	if err := atomicfile.MakeDir(vfs.Default, dir, 0o700); err != nil { // etcd expects that only the owner can read it
		return nil, fmt.Errorf("cannot create the scheduler's directory %s (%w): choose another one", dir, err)
	}
	lock, err := lockFile(filepath.Join(dir, lockName))
	if err != nil {
		return nil, err
	}

	// Write the FORMAT file only at the first start. If each start wrote it, a restart on a full
	// disk would fail here.
	if _, err := os.Stat(filepath.Join(dir, formatName)); err == nil {
		return lock, nil
	}
	if err := atomicfile.Write(vfs.Default, filepath.Join(dir, formatName), []byte(format)); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot write to the scheduler's directory: %w", err), lock.Close())
	}
	return lock, nil
}
