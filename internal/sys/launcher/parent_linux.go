package launcher

import (
	"os/exec"
	"syscall"
)

// bindToParent ties a child process's lifetime to this process. Setpgid gives the child its own
// process group, so terminal signals such as Ctrl-C don't reach it. Pdeathsig makes the kernel kill
// the child when the thread that started it exits, even if the child is paused.
func bindToParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
