//go:build unix && !linux

package launcher

import (
	"os/exec"
	"syscall"
)

// bindToParent gives a child process its own process group, so terminal signals such as Ctrl-C
// don't reach it. To exit when this process does, the child must call ExitWithParent.
func bindToParent(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
