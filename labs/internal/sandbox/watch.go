// Supervising a process: its limits on time, memory, output and children.

package sandbox

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"
)

const (
	// memoryPoll is the interval between checks of a process's memory. A process allocating 2 GB/s
	// can exceed the limit by 50 MB in that time.
	memoryPoll     = 25 * time.Millisecond
	groupPollEvery = 8       // only every eighth poll checks the whole process group, which costs more
	maxFileSize    = 1 << 30 // limits the size of each file a test writes
	maxProcesses   = 256     // per group; tests need fewer than ten
	// quitGrace is how long a process has to dump its goroutines after a timeout. A healthy process
	// needs 10 ms.
	quitGrace = 5 * time.Second
	// outputGrace bounds the wait for the output to end. A process that can't be killed may keep
	// the pipe open.
	outputGrace = 5 * time.Second
	// Time spent waiting for a CPU or the disk doesn't count against a test's time limit. However,
	// a test is stopped after busyFactor times its limit, including such waits.
	busyFactor = 10
	// GOMEMLIMIT is 1/goMemoryShare below a test's memory limit, so that the garbage collector runs
	// before garbage alone makes the process exceed the limit.
	goMemoryShare = 3
	// runEnv is an environment variable set to a random value for each test. The test's children
	// inherit it, so killMarked finds them even if they have left the process group.
	runEnv = "LABS_GRADE_PROCESS"
)

// supervise starts the process, monitors it, and returns when it has exited.
func supervise(ctx context.Context, cmd *exec.Cmd, job *process) {
	limitOwnFiles()
	start := time.Now()
	if job.Err = cmd.Start(); job.Err != nil {
		return
	}
	limitFiles(cmd.Process, maxFileSize)
	release, err := bindGroup(cmd.Process)
	if err != nil {
		killGroup(cmd.Process)
		_ = cmd.Wait() // the error just says that the process was killed
		job.Err = err
		return
	}
	defer release()
	dead := make(chan error, 1)
	go func() { dead <- cmd.Wait() }()
	err = watch(ctx, cmd.Process, job, dead)
	job.Duration = time.Since(start).Round(time.Millisecond) // as in the report, so that sums agree
	killGroup(cmd.Process)
	if state := cmd.ProcessState; state != nil {
		job.Used = state.UserTime() + state.SystemTime()
		job.Exit = state.ExitCode()
		job.Signal = exitSignal(state)
	} else {
		job.Err = fmt.Errorf("wait for the process: %w", err)
	}
}

// growthGrace replaces quitGrace for a process that may keep allocating memory or spawning
// processes.
const growthGrace = 250 * time.Millisecond

// watch returns when the process has exited. It kills the group if a limit is exceeded. dead
// delivers the result of Cmd.Wait.
func watch(ctx context.Context, p *os.Process, job *process, dead <-chan error) error {
	start := time.Now()
	limit, begun := job.StartTimeout, job.Begun
	var took ownTime
	poll := time.NewTicker(memoryPoll)
	defer poll.Stop()
	for round := 1; ; round++ {
		select {
		case err := <-dead:
			return err
		case <-begun:
			begun = nil // a closed channel would always be ready
			limit = job.Timeout
			continue
		case <-ctx.Done():
			job.Cancelled = true
		case <-poll.C:
			// Reading the whole group is slow, so most rounds check only p's memory.
			group := groupState{memory: system.memory(p.Pid), processes: 1}
			if round%groupPollEvery == 0 {
				var err error
				if group, err = system.group(p.Pid); err != nil {
					group = groupState{waits: true} // all time counts; see Notices
				}
				took.add(time.Since(start), group.used, group.waits)
				job.Delayed = took.now - took.sum
			}
			switch excess := job.printed.excess(job.Timeout); {
			case excess != "":
				job.TimedOut, job.Excess = true, excess
			case group.memory > job.MemoryBytes:
				job.Memory = group.memory
			case group.processes > maxProcesses:
				job.Processes = group.processes
			case took.sum >= limit || took.now >= busyFactor*limit:
				job.TimedOut = true
				job.Busy = took.sum < limit // the test spent most of its time waiting on a busy machine
			default:
				continue // the process is within all limits
			}

			// Give the process some time to print its stack traces and exit on its own.
			grace := quitGrace
			if !job.TimedOut {
				grace = growthGrace
			}
			requestStackTraces(p)
			select {
			case err := <-dead:
				return err
			case <-ctx.Done():
			case <-time.After(grace):
			}
		}
		// The run was cancelled, or the process exceeded a limit.
		killGroup(p)
		return <-dead
	}
}

// observer is a way to read the state of processes.
type observer struct {
	memory func(pid int) int64               // one process's memory in bytes; cheap to call
	group  func(pid int) (groupState, error) // the group led by the process
}

// Notices returns a notice if process state can't be read, as in a sandbox that forbids ps.
func Notices() []string {
	if _, err := system.group(os.Getpid()); err != nil {
		return []string{fmt.Sprintf("tests have no memory limit here, and may time out on a busy machine: %v", err)}
	}
	return nil
}

// groupState describes the processes in a group.
type groupState struct {
	memory    int64 // bytes
	processes int
	used      time.Duration // CPU time
	waits     bool          // all threads are asleep: none is running, runnable or waiting for the disk
}

// ownTime is the time that counts against a test's limit. It doesn't advance while the test is
// waiting for a CPU or the disk, so a busy machine doesn't make tests fail.
type ownTime struct {
	sum  time.Duration // the time that counts
	now  time.Duration // time since the process started, as of the last call to add
	used time.Duration // CPU time used up to then
}

// add accounts for the time since the last call. waits is true if all the test's threads are
// asleep, as in a deadlock. In that case, all of the time counts; otherwise only the CPU time does.
// now and used are the elapsed time and the CPU time since the process started.
func (o *ownTime) add(now, used time.Duration, waits bool) {
	// A long gap means that the grader itself was suspended, for example by ctrl-Z.
	const longestGap = 2 * time.Second
	passed := min(now-o.now, longestGap)
	if !waits {
		// The total CPU time can decrease when a process in the group exits. Also, several threads
		// together can use more CPU time than the elapsed time.
		newlyUsed := max(used-o.used, 0)
		passed = min(passed, newlyUsed)
	}
	o.sum += passed
	o.now = now
	o.used = used
}
