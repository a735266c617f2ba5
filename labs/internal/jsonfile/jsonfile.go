// Package jsonfile stores small values in JSON files: results of tests, hints that were shown, the
// record of a workspace.
//
// A write goes to a temporary file that replaces the old one, so a reader never sees half a file.
// Files are not synced. Several commands may run in one workspace concurrently, so a command that
// reads a value, changes it and writes it back does all that within Locked.
//
// Example:
//
//	err := jsonfile.Locked(file, func() error {
//		seen := map[string]int{}
//		if _, err := jsonfile.Read(file, &seen); err != nil {
//			return err
//		}
//		seen["1a.2"] = 1
//		return jsonfile.Write(file, seen)
//	})
package jsonfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

const (
	lockTimeout = time.Minute // a process holds a lock for milliseconds, unless it is suspended
	lockPoll    = 5 * time.Millisecond
)

// Read reads the value from a file. If the file does not exist, found is false and the value does
// not change.
func Read[T any](path string, value *T) (found bool, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, json.Unmarshal(data, value)
}

// Write replaces the content of a file by the value, as indented JSON, and creates its directory if
// necessary.
func Write[T any](path string, value T) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	temporary := path + ".new"
	if err := os.WriteFile(temporary, append(data, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}

// Locked calls change while no other call of Locked for the same path runs, in any process. It
// returns the error of change.
func Locked(path string, change func() error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// The lock needs a file of its own, because Write replaces the file at path.
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	defer lock.Close() // this releases the lock

	deadline := time.Now().Add(lockTimeout)
	for time.Now().Before(deadline) {
		locked, err := tryLock(lock)
		if err != nil {
			return fmt.Errorf("lock %s: %w", path, err)
		}
		if locked {
			return change()
		}
		time.Sleep(lockPoll)
	}
	return fmt.Errorf("another command has held the lock on %s for %v: stop it and try again", path, lockTimeout)
}
