// The directory lock. The operating system releases it when the process exits.

//go:build unix

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// lockFile opens or creates the file at path and locks it until it is closed. It fails immediately
// if the file is already locked.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("cannot write to the scheduler's directory %s (%w): choose another one",
			filepath.Dir(path), err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("the scheduler's directory %s is in use by another process: stop it or choose another "+
			"directory",
			filepath.Dir(path))
	}
	return f, nil
}
