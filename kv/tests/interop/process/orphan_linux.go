// A test that exceeds its time limit ends without cleaning up. On Linux the kernel then kills its servers.

package process

import (
	"os/exec"
	"syscall"
)

// endWithParent makes the kernel kill the process when its parent ends.
func endWithParent(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
