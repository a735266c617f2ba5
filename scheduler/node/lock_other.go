// On systems without flock, the lock file doesn't exclude other processes.

//go:build !unix

package node

import "os"

// lockFile opens or creates the file at path, without locking it. dir is the scheduler's directory.
func lockFile(dir, path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, unwritable(dir, err)
	}
	return f, nil
}
