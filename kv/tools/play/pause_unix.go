//go:build unix

package play

import "syscall"

// pause stops the process, or lets it continue.
func (p *Process) pause(stop bool) error {
	if stop {
		return p.cmd.Process.Signal(syscall.SIGSTOP)
	}
	return p.cmd.Process.Signal(syscall.SIGCONT)
}
