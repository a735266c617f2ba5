//go:build !linux

package sandbox

import (
	"errors"
	"os"
	"os/exec"
)

// CanConfine reports whether this system can isolate a test from other files.
func CanConfine() bool { return false }

// HasPrivateTmp reports whether each confined test gets a /tmp of its own.
func HasPrivateTmp() bool { return false }

func confineTo(*exec.Cmd, string) (*os.File, error) { return nil, errors.ErrUnsupported }
