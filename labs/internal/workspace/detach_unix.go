//go:build unix

// The terminal sends its signals to every process in the foreground group.

package workspace

import (
	"os/exec"
	"syscall"
)

// detach gives the command its own process group.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
