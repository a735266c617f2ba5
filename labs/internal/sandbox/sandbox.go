// Package sandbox runs a test binary in a process group of its own, with limits on time, memory,
// output, file size and children. On Linux, it can also confine the process to one directory.
//
// Invariants:
//
//  1. When Run returns, all the processes it started have exited. On Linux, this includes processes
//     that left their process group. If the caller is killed, they are terminated too.
//  2. Time spent waiting for a CPU or the disk doesn't count against the time limits, so a hang is
//     detected as quickly on a busy machine as on an idle one. On Linux, the numbers come from
//     /proc. Other systems run ps (ps.go); if they can't, all time counts.
//
// The sandbox doesn't restrict the network.
package sandbox

import (
	"context"
	"crypto/rand"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// Command describes a process to run.
type Command struct {
	Path, Dir string
	Temp      string // an empty directory, which becomes TMPDIR
	Input     string
	Output    io.Writer // receives standard output and standard error
	Env       []string  // added to the environment
	// Untrusted hides the environment, except PATH, LANG and TZ, because it may contain secrets. If
	// CanConfine reports true, it also hides other processes and all files outside Temp.
	Untrusted bool

	Timeout      time.Duration
	StartTimeout time.Duration   // applies in place of Timeout until Begun is closed
	Begun        <-chan struct{} // is closed when the test begins
	MemoryBytes  int64           // for all processes together
}

// Result says how a process ended.
type Result struct {
	Err       error  // the process did not start
	Exit      int    // the exit status, or -1 after a signal
	Signal    string // the signal that killed it
	Cancelled bool

	TimedOut  bool
	Busy      bool   // with TimedOut: it spent most of the time waiting for a CPU or the disk
	Excess    string // with TimedOut: the limit on output, if that stopped it early
	Memory    int64  // the bytes in use if it was killed at the memory limit, and otherwise 0
	Processes int    // the number of processes if it was killed at that limit, and otherwise 0

	Duration time.Duration
	Delayed  time.Duration // the part of Duration spent waiting for a CPU or the disk
	Used     time.Duration // CPU time
}

// process is the state of Run.
type process struct {
	Command
	Result
	printed volume
}

// Run runs a command, and returns when its process and all its children have exited.
func Run(ctx context.Context, c Command) Result {
	mark := runEnv + "=" + rand.Text()
	cmd := exec.Command(c.Path)
	cmd.Dir = c.Dir
	cmd.Stdin = strings.NewReader(c.Input)
	cmd.Env = append(c.environment(), mark)
	ownGroup(cmd)
	if c.Untrusted && CanConfine() {
		rules, err := confineTo(cmd, c.Temp)
		if err != nil {
			return Result{Err: err, Exit: -1}
		}
		defer rules.Close()
	}

	job := &process{Command: c, Result: Result{Exit: -1}}
	finish, err := copyOutput(cmd, io.MultiWriter(c.Output, &job.printed))
	if err != nil {
		return Result{Err: err, Exit: -1}
	}
	supervise(ctx, cmd, job)
	killMarked(mark)
	finish()
	return job.Result
}

// RunTrusted is like cmd.Run, but leaves none of the command's children behind.
func RunTrusted(cmd *exec.Cmd) error {
	ownGroup(cmd)
	err := cmd.Run()
	if cmd.Process != nil {
		killGroup(cmd.Process)
	}
	return err
}

func (c Command) environment() []string {
	env := os.Environ()
	if c.Untrusted {
		env = []string{"HOME=" + c.Temp}
		for _, name := range []string{"PATH", "LANG", "TZ"} {
			if value, set := os.LookupEnv(name); set {
				env = append(env, name+"="+value)
			}
		}
	}
	heapGoal := c.MemoryBytes / goMemoryShare * (goMemoryShare - 1)
	// An empty value resets a Go runtime setting that the user may have changed.
	env = append(env,
		"TMPDIR="+c.Temp, "GOMEMLIMIT="+strconv.FormatInt(heapGoal, 10),
		"GOTRACEBACK=all", "GOGC=", "GODEBUG=", "GORACE=atexit_sleep_ms=10", "GOCOVERDIR=", "GOMAXPROCS=",
	)
	return append(env, c.Env...)
}

// copyOutput copies the output of the command and its children. The caller must call finish once
// they have exited.
func copyOutput(cmd *exec.Cmd, to io.Writer) (finish func(), err error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = write, write
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		io.Copy(to, read)
	}()
	return func() {
		write.Close()
		read.SetReadDeadline(time.Now().Add(outputGrace))
		<-copied
		read.Close()
	}, nil
}
