// File locking. The system releases the lock when the process exits.

//go:build unix

package jsonfile

import (
	"errors"
	"os"
	"syscall"
)

// tryLock locks a file until it is closed. It returns false if the file is already locked.
func tryLock(f *os.File) (bool, error) {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}
