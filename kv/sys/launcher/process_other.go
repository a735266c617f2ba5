//go:build !unix

package launcher

import (
	"errors"
	"os/exec"
)

func bindToParent(*exec.Cmd) {}

// Pause returns an error, because this system has no SIGSTOP.
func (p *Process) Pause() error { return errors.New("this system can't pause a process") }

// Resume returns the error of Pause.
func (p *Process) Resume() error { return p.Pause() }
