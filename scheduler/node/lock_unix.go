// The directory lock. The operating system releases it when the process exits.

//go:build unix

package node

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// lockFile opens or creates the file at path and locks it until it is closed. It fails immediately
// if the file is already locked. dir is the scheduler's directory.
func lockFile(dir, path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, unwritable(dir, err)
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return f, nil
	}
	_ = f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("the scheduler's directory %s is in use by another process: stop it or choose another "+
			"directory", dir)
	}
	return nil, fmt.Errorf("cannot lock the scheduler's directory %s (%w): check that its disk works and supports "+
		"locks, then restart", dir, err)
}
