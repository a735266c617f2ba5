// Unix systems without /proc: process groups are killed, but only the Go runtime limits memory.
// process_linux.go describes what each function is for.

//go:build !linux && unix

package grade

import (
	"os"
	"os/exec"
	"syscall"
)

func ownGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if cmd.Cancel != nil {
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	}
}

func killGroup(p *os.Process)          { syscall.Kill(-p.Pid, syscall.SIGKILL) }
func requestStackTraces(p *os.Process) { syscall.Kill(p.Pid, syscall.SIGQUIT) }
func processMemory(int) int64          { return 0 }
func stateOf(int) groupState           { return groupState{waits: true} } // all time counts
func killMarked(string)                {}
func limitOwnFiles(uint64)             {}
func limitFiles(*os.Process, uint64)   {}
func allocate(*os.File, int64) error   { return nil }

func exitSignal(s *os.ProcessState) string {
	if status, ok := s.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return status.Signal().String()
	}
	return ""
}
