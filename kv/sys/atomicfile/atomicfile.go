// Package atomicfile replaces small files so that a crash can't damage them.
//
//	write PATH.tmp ─► sync PATH.tmp ─► rename to PATH ─► sync the directory ─► Write returns
//
// After a crash at any point, PATH holds the old content or the new, as a whole.
package atomicfile

import (
	"errors"
	"os"
	"path/filepath"
)

// TempSuffix ends the name of the file that a crash may leave beside PATH. The next Write of PATH replaces it.
const TempSuffix = ".tmp"

// Write replaces the content of the file at path, which it creates if it is missing. When it returns nil, the new content
// is durable. After an error the file holds the old content or the new.
func Write(path string, data []byte) error {
	temp := path + TempSuffix
	err := writeSynced(temp, data)
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		_ = os.Remove(temp) // frees the space if the disk is full
		return err
	}
	return SyncDir(filepath.Dir(path))
}

func writeSynced(path string, data []byte) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// SyncDir makes the entries of a directory durable: which files it contains, and their names.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
