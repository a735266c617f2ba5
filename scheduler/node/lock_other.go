// On systems without flock, the lock file doesn't exclude other processes.

//go:build !unix

package node

import (
	"fmt"
	"os"
	"path/filepath"
)

// lockFile opens or creates the file at path, without locking it.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("cannot write to the scheduler's directory %s (%w): choose another one",
			filepath.Dir(path), err)
	}
	return f, nil
}
