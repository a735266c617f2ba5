//go:build unix && !linux

package play

import (
	"os/exec"
	"syscall"
)

// bindToParent keeps the terminal's signals from the process. The process exits when its standard input is closed.
func bindToParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
