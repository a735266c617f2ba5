//go:build !unix

package launcher

import (
	"errors"
	"os/exec"
)

// bindToParent does nothing on this system. To exit along with this process, a child must call
// ExitWithParent.
func bindToParent(*exec.Cmd) {}

// Pause returns an error because this system has no SIGSTOP.
func (p *Process) Pause() error { return errors.New("this system can't pause a process") }

// Resume returns the same error as Pause.
func (p *Process) Resume() error { return p.Pause() }
