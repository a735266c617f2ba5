// The directory lock. It is an flock on the directory itself, so it needs no file, and the
// operating system releases it when the process exits. It excludes only processes on this machine.

//go:build unix

package datadir

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// Lock locks the existing directory at path until unlock is called. It returns ErrInUse immediately
// if the directory is already locked, whether by this process or another.
func Lock(path string) (unlock func() error, err error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, unreadable(err)
	}
	if err := flock(dir); err != nil {
		_ = dir.Close()
		if errors.Is(err, ErrInUse) {
			return nil, fmt.Errorf("open %s: %w: stop the process that has it open", path, err)
		}
		return nil, fmt.Errorf("cannot lock the data directory %s: %w; check that its disk works and supports "+
			"locks, then restart", path, err)
	}
	return func() error {
		// Closing is not enough, because a child process shares the lock between fork and exec.
		return errors.Join(syscall.Flock(int(dir.Fd()), syscall.LOCK_UN), dir.Close())
	}, nil
}

// flock locks dir and checks that its path still refers to it. The previous holder may have removed
// the directory after we opened it.
func flock(dir *os.File) error {
	err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrInUse
	}
	if err != nil {
		return err
	}
	locked, err := dir.Stat()
	if err != nil {
		return err
	}
	current, err := os.Stat(dir.Name())
	if err != nil {
		return err
	}
	if !os.SameFile(locked, current) {
		return ErrInUse
	}
	return nil
}
