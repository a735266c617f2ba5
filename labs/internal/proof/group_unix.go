//go:build unix

// A script and the processes it starts form one process group, so they can be killed together.

package proof

import (
	"os/exec"
	"syscall"
)

// ownGroup gives the command its own process group.
func ownGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { endGroup(cmd); return nil }
}

// endGroup kills what is left of the command's group, because a handout may start a background
// server.
func endGroup(cmd *exec.Cmd) {
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // an error means the group is already gone
	}
}
