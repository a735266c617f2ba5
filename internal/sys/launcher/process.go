// Process: a server in a process of its own.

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
	// waitTimeout bounds the start and the stop of a server. Each takes less than a second on an
	// idle machine.
	waitTimeout = 3 * time.Minute
	// childVariable is an environment variable that Start sets for a server. It turns
	// ExitWithParent on.
	childVariable = "TINYKV_EXIT_WITH_PARENT"
)

// Program says how to start a server. The zero value starts the executable of the current process.
type Program struct {
	Command []string // the executable and its first arguments; nil means the current executable
	Env     []string // in addition to the environment of this process
	// MaxLogBytes limits the size of a server's log, if it isn't 0. A loop that prints would
	// otherwise fill the disk.
	MaxLogBytes int64
}

// command returns the command that runs the program with arguments. The end of ctx kills it.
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

// run runs a command that is not a server, and waits for its end. An error has its output.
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

// Process is a server that runs, or has run. It is safe for concurrent use.
type Process struct {
	cmd    *exec.Cmd
	log    string        // path of the file with its output
	begin  atomic.Int64  // where the output of this process begins in that file
	input  io.Closer     // its standard input, which closes when the parent exits
	ready  chan string   // receives its "ready" line
	exited chan struct{} // is closed when it has exited
}

// parentThread returns a channel. Functions that are sent to the channel run in one thread, which
// lives as long as this process. Start needs such a thread, because on Linux the kernel kills a
// child when the thread that has started it ends (see parent_linux.go).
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

// Start starts a program with arguments, and doesn't wait until it serves. The program's output
// is appended to a file, whose path is the argument log.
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
			file.Close() // otherwise the method wait closes it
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

// limitLog cuts the log to half of the limit whenever it exceeds the limit, until the process ends.
// So the log keeps its beginning and the newest output.
func (p *Process) limitLog(log *os.File, limit int64) {
	const interval = 100 * time.Millisecond
	for p.Running() {
		// After an error, the next round tries again.
		if info, err := log.Stat(); err == nil && info.Size() > limit && log.Truncate(limit/2) == nil {
			p.begin.Store(min(p.begin.Load(), limit/2))
			fmt.Fprintf(log, "\n(output omitted here because the log exceeded %d KiB)\n", limit>>10)
		}
		time.Sleep(interval)
	}
}

// ExitWithParent makes this process exit when its parent ends, if Start has started it. It returns
// at once. A server that calls it must not read its standard input.
func ExitWithParent() {
	if os.Getenv(childVariable) != "" {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin) // returns when the parent's end of the pipe closes
			os.Exit(1)
		}()
	}
}

// readyLine matches the line with which a server says that it serves. It is strict, because the
// debug prints of Raft code may well begin with the same word.
var readyLine = regexp.MustCompile(`\bready (store|scheduler|addr|name)=\S+( \w+=\S*)*\n`)

// wait copies the standard output to the log, except for the "ready" line. Then it waits for the
// process to exit.
func (p *Process) wait(out io.Reader, log io.WriteCloser) {
	defer log.Close()
	lines := bufio.NewReaderSize(out, 1<<20)
	serves := false
	for {
		line, err := lines.ReadSlice('\n') // an endless line comes in parts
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

// AwaitReady waits until the process serves, and returns the name=value fields of its "ready" line.
// If the process has exited, the error is its LastLine.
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

// PID returns the id of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Running reports whether the process has not ended.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Kill ends the process as "kill -9" does, and waits for its end.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // an error means that it has ended already
	<-p.exited
}

// Stop sends SIGTERM and waits for the end of the process. It is an error if the exit status is not
// 0, or if the process had to be killed because it did not end in time.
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

// Signal sends a signal to the process. Nothing happens if it has ended.
func (p *Process) Signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// Wait waits for the end of the process and returns its exit status, -1 after a signal.
func (p *Process) Wait(ctx context.Context) (status int, err error) {
	select {
	case <-p.exited:
		return p.cmd.ProcessState.ExitCode(), nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// State waits for the end of the process, and returns how it ended and what it used.
func (p *Process) State() *os.ProcessState {
	<-p.exited
	return p.cmd.ProcessState
}

// Log returns the content of the log file: the output of p, and of earlier processes with
// the same file.
func (p *Process) Log() string {
	data, _ := os.ReadFile(p.log) // the file exists since the start
	return string(data)
}

var (
	// crash matches the runtime's report of a panic or a fatal error. Its groups are the first
	// line, and the stack trace of the goroutine that has crashed.
	crash = regexp.MustCompile(
		`(?ms)^((?:panic|fatal error): .*?)(?: \[recovered[^\n]*)?$.*?^goroutine \d+ (.*?)(?:\n\n|\z)`)
	// frame matches a call in a stack trace. Its groups are the function, and its file and line.
	frame = regexp.MustCompile(`(?m)^(\S+)\(.*\n\t(\S+:\d+)`)
)

// LastLine returns the last line that the process has logged. If it has crashed, LastLine returns
// the message of the panic instead, with its file and line.
func (p *Process) LastLine() string {
	log := p.Log()
	log = strings.TrimSpace(log[min(int(p.begin.Load()), len(log)):])
	if match := crash.FindStringSubmatch(log); match != nil {
		return match[1] + origin(match[2])
	}
	return log[strings.LastIndexByte(log, '\n')+1:]
}

// origin returns the places of the two innermost calls in a stack trace that belong to this module.
// The second one helps if the first only checks its caller's arguments.
func origin(trace string) string {
	module, _, _ := strings.Cut(reflect.TypeFor[Process]().PkgPath(), "internal/sys/")
	var places []string
	for _, call := range frame.FindAllStringSubmatch(trace, -1) {
		function, place := call[1], call[2]
		switch {
		case function == "panic":
			places = nil // the calls so far have only recovered the panic, and raised it again
		case strings.HasPrefix(function, module):
			places = append(places, strings.TrimPrefix(place, module))
		}
	}
	if len(places) == 0 {
		return ""
	}
	return ", at " + strings.Join(places[:min(len(places), 2)], ", called from ")
}
