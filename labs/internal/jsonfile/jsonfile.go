// Package jsonfile stores small values in JSON files: results of tests, hints that were shown, the
// record of a workspace.
//
// A write goes to a temporary file that replaces the old one, so a reader never sees half a file.
// Files are not synced.
//
// Example:
//
//	seen := map[string]int{}
//	found, err := jsonfile.Read(".labs/hints.json", &seen)
//	seen["1a.2"] = 1
//	err = jsonfile.Write(".labs/hints.json", seen)
package jsonfile

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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
