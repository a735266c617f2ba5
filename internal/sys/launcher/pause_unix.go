//go:build unix

package launcher

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"
)

// Pause stops the process as SIGSTOP does. It returns an error on systems without that signal.
func (p *Process) Pause() error {
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	// On Linux, one thread receives the signal and stops the others. Until it is scheduled, they
	// keep serving requests.
	for deadline := time.Now().Add(waitTimeout); p.hasActiveThread(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("the process did not pause within %v", waitTimeout)
		}
	}
	return nil
}

// activeState matches the status of a thread that is running or that a request can wake.
var activeState = regexp.MustCompile(`(?m)^State:\s+[RS]`)

// hasActiveThread reports false on a system without Linux's /proc.
func (p *Process) hasActiveThread() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.PID())) // the pattern is valid
	return slices.ContainsFunc(threads, func(file string) bool {
		status, err := os.ReadFile(file) // fails if the thread has exited
		return err == nil && activeState.Match(status)
	})
}

// Resume lets a paused process continue.
func (p *Process) Resume() error { return p.cmd.Process.Signal(syscall.SIGCONT) }
