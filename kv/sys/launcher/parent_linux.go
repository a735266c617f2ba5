package launcher

import (
	"os/exec"
	"syscall"
)

// bindToParent keeps the terminal's signals from the process, and lets the kernel kill it when the
// thread that starts it ends. That works for a paused process too.
func bindToParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
