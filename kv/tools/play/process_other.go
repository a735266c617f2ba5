//go:build !unix

package play

import (
	"errors"
	"os/exec"
)

func bindToParent(*exec.Cmd) {}

func (p *Process) pause(bool) error { return errors.New("this system can't pause a process") }
