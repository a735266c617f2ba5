// Process: a server running in its own process.

package launcher

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// waitTimeout bounds how long a server may take to start or stop. Each takes less than a second
	// on an idle machine.
	waitTimeout = 3 * time.Minute
	// childVariable is an environment variable that Start sets for a server. It enables
	// ExitWithParent.
	childVariable = "TINYKV_EXIT_WITH_PARENT"
)

// Program describes how to start a server. The zero value starts the current executable.
type Program struct {
	Command []string // the executable and its leading arguments; nil means the current executable
	Env     []string // added to this process's environment
	// MaxLogBytes, if nonzero, limits the size of a server's log. A loop that prints would
	// otherwise fill the disk.
	MaxLogBytes int64
}

// command returns a command that runs the program with args. It is killed when ctx is done.
func (p Program) command(ctx context.Context, args []string) (*exec.Cmd, error) {
	if len(p.Command) == 0 {
		path, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("cannot find this program to start it again: %w", err)
		}
		p.Command = []string{path}
	}
	cmd := exec.CommandContext(ctx, p.Command[0], slices.Concat(p.Command[1:], args)...)
	cmd.Env = slices.Concat(os.Environ(), p.Env)
	return cmd, nil
}

// run runs a non-server command and waits for it to exit. On failure, the error includes its
// output.
func (p Program) run(ctx context.Context, args ...string) error {
	cmd, err := p.command(ctx, args)
	if err != nil {
		return err
	}
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
}

// Process is a server that is running or has exited. It is safe for concurrent use.
type Process struct {
	cmd    *exec.Cmd
	log    string        // path to its output file
	begin  atomic.Int64  // where this process's output begins in that file
	input  io.Closer     // its standard input, which closes when the parent exits
	ready  chan string   // receives its "ready" line
	exited chan struct{} // closed once it has exited
}

// parentThread returns a channel. Functions sent on it run on a single thread that lives as long as
// this process. Start needs such a thread because on Linux the kernel kills a child when the thread
// that started it exits (see parent_linux.go).
var parentThread = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go func() {
		runtime.LockOSThread()
		for start := range work {
			start()
		}
	}()
	return work
})

// Start starts a program with args but doesn't wait for it to be ready. The program's output is
// appended to the file at the path log.
func Start(p Program, log string, args ...string) (_ *Process, err error) {
	cmd, err := p.command(context.Background(), args)
	if err != nil {
		return nil, err
	}
	cmd.Env = append(cmd.Env, childVariable+"=1")
	child := &Process{cmd: cmd, log: log, ready: make(chan string, 1), exited: make(chan struct{})}
	bindToParent(child.cmd)

	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			file.Close() // otherwise the wait method closes it
		}
	}()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	child.begin.Store(size)
	child.cmd.Stderr = file
	if child.input, err = child.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := child.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}

	started := make(chan error)
	parentThread() <- func() { started <- child.cmd.Start() }
	if err := <-started; err != nil {
		return nil, fmt.Errorf("cannot start a process: %w", err)
	}
	go child.wait(out, file)
	if p.MaxLogBytes > 0 {
		go child.limitLog(file, p.MaxLogBytes)
	}
	return child, nil
}

// limitLog truncates the log to half the limit whenever it exceeds the limit, until the process
// exits. The log thus keeps its beginning and the latest output.
func (p *Process) limitLog(log *os.File, limit int64) {
	const interval = 100 * time.Millisecond
	for p.Running() {
		// On error, the next iteration retries.
		if info, err := log.Stat(); err == nil && info.Size() > limit && log.Truncate(limit/2) == nil {
			p.begin.Store(min(p.begin.Load(), limit/2))
			fmt.Fprintf(log, "\n(output omitted here because the log exceeded %d KiB)\n", limit>>10)
		}
		time.Sleep(interval)
	}
}

// ExitWithParent makes this process exit when its parent does, provided it was started by Start. It
// returns immediately. A server that calls it must not read from standard input.
func ExitWithParent() {
	if os.Getenv(childVariable) != "" {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin) // returns when the parent's end of the pipe closes
			os.Exit(1)
		}()
	}
}

// readyLine matches the line a server prints once it is serving. It is strict because debug output
// from Raft code could easily begin with the same word.
var readyLine = regexp.MustCompile(`\bready (store|scheduler|addr|name)=\S+( \w+=\S*)*\n`)

// wait copies standard output to the log, except for the "ready" line, and then waits for the
// process to exit.
func (p *Process) wait(out io.Reader, log io.WriteCloser) {
	defer log.Close()
	lines := bufio.NewReaderSize(out, 1<<20)
	serves := false
	for {
		line, err := lines.ReadSlice('\n') // a very long line arrives in pieces
		if !serves && readyLine.Match(line) {
			serves = true
			p.ready <- string(readyLine.Find(line))
		} else {
			_, _ = log.Write(line) // a full disk must not block the server
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			break
		}
	}
	_ = p.cmd.Wait() // the exit status stays in cmd.ProcessState
	close(p.exited)
}

// AwaitReady waits until the process is serving and returns the name=value fields from its "ready"
// line. If the process has exited, the error is its LastLine.
func (p *Process) AwaitReady(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, waitTimeout,
		fmt.Errorf("the process is not serving after %v", waitTimeout))
	defer cancel()
	select {
	case line := <-p.ready:
		fields := map[string]string{}
		for field := range strings.FieldsSeq(line) {
			name, value, _ := strings.Cut(field, "=")
			fields[name] = value
		}
		return fields, nil
	case <-p.exited:
		return nil, errors.New(cmp.Or(p.LastLine(), p.cmd.ProcessState.String()))
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Running reports whether the process is still running.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Kill kills the process, like "kill -9", and waits for it to exit.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // an error means it has already exited
	<-p.exited
}

// Stop sends SIGTERM and waits for the process to exit. It returns an error if the exit status is
// not 0, or if the process had to be killed because it did not exit in time.
func (p *Process) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, waitTimeout,
		fmt.Errorf("the process did not stop within %v", waitTimeout))
	defer cancel()
	defer p.Kill()
	p.Signal(syscall.SIGTERM)
	status, err := p.Wait(ctx)
	if err == nil && status != 0 {
		err = fmt.Errorf("%v: %s", p.cmd.ProcessState, p.LastLine())
	}
	return err
}

// Signal sends a signal to the process. It does nothing if the process has exited.
func (p *Process) Signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// Wait waits for the process to exit and returns its exit status, or -1 if a signal killed it.
func (p *Process) Wait(ctx context.Context) (status int, err error) {
	select {
	case <-p.exited:
		return p.cmd.ProcessState.ExitCode(), nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// State waits for the process to exit and returns its exit state and resource usage.
func (p *Process) State() *os.ProcessState {
	<-p.exited
	return p.cmd.ProcessState
}

// Log returns the contents of the log file: the output of p and of earlier processes that used the
// same file.
func (p *Process) Log() string {
	data, _ := os.ReadFile(p.log) // the file has existed since Start
	return string(data)
}

var (
	// crash matches the runtime's report of a panic or fatal error. It captures the first line and
	// the stack trace of the goroutine that crashed.
	crash = regexp.MustCompile(
		`(?ms)^((?:panic|fatal error): .*?)(?: \[recovered[^\n]*)?$.*?^goroutine \d+ (.*?)(?:\n\n|\z)`)
	// frame matches a call in a stack trace. It captures the function and its file and line.
	frame = regexp.MustCompile(`(?m)^(\S+)\(.*\n\t(\S+:\d+)`)
)

// LastLine returns the last line the process logged. If the process crashed, LastLine instead
// returns the panic message, with its file and line.
func (p *Process) LastLine() string {
	log := p.Log()
	log = strings.TrimSpace(log[min(int(p.begin.Load()), len(log)):])
	if match := crash.FindStringSubmatch(log); match != nil {
		return match[1] + origin(match[2])
	}
	return log[strings.LastIndexByte(log, '\n')+1:]
}

// origin returns the locations of this module's two innermost calls in a stack trace. The second is
// useful when the first only checks its caller's arguments.
func origin(trace string) string {
	module, _, _ := strings.Cut(reflect.TypeFor[Process]().PkgPath(), "internal/sys/")
	var places []string
	for _, call := range frame.FindAllStringSubmatch(trace, -1) {
		function, place := call[1], call[2]
		switch {
		case function == "panic":
			places = nil // the calls so far only recovered the panic and raised it again
		case strings.HasPrefix(function, module):
			places = append(places, strings.TrimPrefix(place, module))
		}
	}
	if len(places) == 0 {
		return ""
	}
	return ", at " + strings.Join(places[:min(len(places), 2)], ", called from ")
}
