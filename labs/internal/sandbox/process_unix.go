// Process groups on Linux and macOS.

//go:build unix

package sandbox

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// ownGroup puts the process in its own group.
func ownGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if cmd.Cancel != nil {
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	}
}

// killGroup kills the processes in a group, if there are any.
func killGroup(p *os.Process) { syscall.Kill(-p.Pid, syscall.SIGKILL) }

// bindGroup keeps p's group from outliving the grader, even if the grader is killed. The caller
// must call release once the group has exited.
//
// A shell waits for EOF on a pipe that only the grader holds open, and then kills the group. The
// shell runs in its own group, so it doesn't receive the signals sent when a terminal closes.
func bindGroup(p *os.Process) (release func(), err error) {
	shell := exec.Command("/bin/sh", "-c", `read nothing; kill -s KILL -- "-$0"`, strconv.Itoa(p.Pid))
	ownGroup(shell)
	if _, err := shell.StdinPipe(); err != nil { // Wait closes the pipe
		return nil, err
	}
	if err := shell.Start(); err != nil {
		return nil, err
	}
	return func() {
		killGroup(shell.Process)
		_ = shell.Wait() // the error just says that the shell was killed
	}, nil
}

// requestStackTraces makes a Go process print its goroutines and exit.
func requestStackTraces(p *os.Process) { syscall.Kill(p.Pid, syscall.SIGQUIT) }

// limitOwnFiles lowers the soft file size limit for the grader's own process. Children inherit the
// limit, so it applies to them from the start. A child could raise a soft limit again, so on Linux
// limitFiles sets the child's hard limit as soon as it has started.
func limitOwnFiles() {
	var own syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &own)
	if err == nil && own.Cur > maxFileSize {
		own.Cur = maxFileSize
		_ = syscall.Setrlimit(syscall.RLIMIT_FSIZE, &own) // a process may always lower its limit
	}
}

// exitSignal returns the name of the signal that terminated the process, or "".
func exitSignal(s *os.ProcessState) string {
	if status, ok := s.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return status.Signal().String()
	}
	return ""
}
