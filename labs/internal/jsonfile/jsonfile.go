// Package jsonfile stores small values in JSON files: test results, the hints shown so far, and the
// workspace record.
//
// A write replaces the file atomically, so a reader never sees a partial file. Several commands may
// run concurrently in one workspace, so a command does the whole of a read-modify-write inside
// Locked.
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

	"tinykv/internal/sys/atomicfile"
	"tinykv/internal/sys/filelock"
)

const (
	lockTimeout = time.Minute // a process holds a lock for milliseconds, unless it is suspended
	lockPoll    = 5 * time.Millisecond
)

// Read reads a file into value. If the file does not exist, found is false and value is unchanged.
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

// Write replaces a file's contents with value as indented JSON, creating the directory if
// necessary.
func Write[T any](path string, value T) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteFile(path, append(data, '\n'), 0o644)
}

// Locked calls change while excluding all other Locked calls for the same path, in any process. It
// returns the error from change.
func Locked(path string, change func() error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	deadline := time.Now().Add(lockTimeout)
	for time.Now().Before(deadline) {
		// The lock needs its own file because Write replaces the file at path.
		lock, err := filelock.Create(path + ".lock")
		if err == nil {
			defer lock.Close()
			return change()
		}
		if !errors.Is(err, filelock.ErrLocked) {
			return fmt.Errorf("lock %s: %w", path, err)
		}
		time.Sleep(lockPoll)
	}
	return fmt.Errorf("another command has held the lock on %s for %v: stop it and try again", path, lockTimeout)
}
