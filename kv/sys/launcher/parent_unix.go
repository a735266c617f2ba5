//go:build unix && !linux

package launcher

import (
	"os/exec"
	"syscall"
)

// bindToParent keeps the terminal's signals from the process. ExitWithParent ends it.
func bindToParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
