// Package process builds our servers from source and runs them as separate processes, as users do, on free ports and in the
// caller's directories.
//
//	programs, err := process.Build(ctx, dir)                       // once
//	server, err := process.Start(ctx, programs, process.Options{Dir: data})
//	client, err := rawkv.NewClientWithOpts(ctx, []string{server.Scheduler})
//	err = server.Stop()                                            // or Kill, and Start again
//
//	cluster, err := process.StartCluster(ctx, programs, process.ClusterOptions{Dir: data})
//	client, err = rawkv.NewClientWithOpts(ctx, []string{cluster.Scheduler})
//	leader, err := cluster.Leader(ctx)
//	cluster.Kill(leader)
//	err = cluster.StartStores(leader)
//
// # Invariants
//
//  1. Start returns when the server serves, or with an error that contains the end of the server's log.
//  2. After Stop or Kill the process has ended. Its directory is left as it is.
//  3. A process ends with its context at the latest, on Linux also with its parent process.
package process

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	startLimit = 30 * time.Second // a store opens in under a second, but longer on a busy machine
	stopLimit  = 30 * time.Second // a graceful stop waits for requests and flushes
	anyPort    = "127.0.0.1:0"
)

// Programs are the paths of the servers' executables.
type Programs struct{ Server, Scheduler string }

// In returns the programs that Build has put into dir.
func In(dir string) Programs {
	return Programs{Server: filepath.Join(dir, "kv"), Scheduler: filepath.Join(dir, "scheduler")}
}

// Build compiles the programs of this tree into dir.
func Build(ctx context.Context, dir string) (Programs, error) {
	root, err := moduleRoot(ctx)
	if err != nil {
		return Programs{}, err
	}
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", dir+string(filepath.Separator), "tinykv/kv", "tinykv/scheduler")
	build.Dir = root
	if output, err := build.CombinedOutput(); err != nil {
		return Programs{}, fmt.Errorf("build the servers in %s: %w\n%s", root, err, output)
	}
	return In(dir), nil
}

// moduleRoot returns the directory of the module tinykv, three levels above this module's.
func moduleRoot(ctx context.Context) (string, error) {
	output, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find this module (run inside kv/tests/interop): %w", err)
	}
	here := filepath.Dir(strings.TrimSpace(string(output)))
	root := filepath.Join(here, "..", "..", "..")
	if _, err := os.Stat(filepath.Join(root, "kv", "tests", "interop", "go.mod")); err != nil {
		return "", fmt.Errorf("run this inside kv/tests/interop: %w", err)
	}
	return root, nil
}

// child is a process that we started. It may have ended.
type child struct {
	what    string // for errors
	command *exec.Cmd
	log     *tail
	exited  chan struct{} // closed when the process has ended; then err is set
	err     error
}

// launch runs a program and waits until it prints the line "ready NAME=ADDRESS ...". It returns these addresses by name. The end
// of ctx kills the process.
func launch(ctx context.Context, what, program string, arguments ...string) (*child, map[string]string, error) {
	c := &child{
		what: what, command: exec.CommandContext(ctx, program, arguments...), log: &tail{}, exited: make(chan struct{}),
	}
	endWithParent(c.command)
	c.command.Stderr = c.log
	stdout, err := c.command.StdoutPipe()
	if err == nil {
		err = c.command.Start()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("start %s: %w", what, err)
	}
	ready := make(chan string, 1)
	go c.watch(stdout, ready)
	select {
	case line := <-ready:
		return c, fieldsOf(line), nil
	case <-c.exited:
		return nil, nil, fmt.Errorf("%s ended before it was ready (%v):\n%s", what, c.err, c.Log())
	case <-time.After(startLimit):
		c.Kill()
		return nil, nil, fmt.Errorf("%s was not ready after %v:\n%s", what, startLimit, c.Log())
	}
}

// watch logs the output of the process, passes its ready line to launch, and waits for its end.
func (c *child) watch(stdout io.Reader, ready chan<- string) {
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		fmt.Fprintln(c.log, lines.Text())
		if strings.HasPrefix(lines.Text(), "ready ") {
			select {
			case ready <- lines.Text():
			default:
			}
		}
	}
	c.err = c.command.Wait()
	close(c.exited)
}

// fieldsOf parses "ready store=HOST:PORT scheduler=HOST:PORT ...".
func fieldsOf(line string) map[string]string {
	fields := map[string]string{}
	for _, field := range strings.Fields(line) {
		name, value, _ := strings.Cut(field, "=")
		fields[name] = value
	}
	return fields
}

// Stop sends SIGTERM and waits until the process has ended. An exit status other than 0 is an error.
func (c *child) Stop() error {
	if err := c.command.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop %s: %w", c.what, err)
	}
	select {
	case <-c.exited:
	case <-time.After(stopLimit):
		c.Kill()
		return fmt.Errorf("%s had not stopped after %v:\n%s", c.what, stopLimit, c.Log())
	}
	if c.err != nil {
		return fmt.Errorf("%s stopped with %w:\n%s", c.what, c.err, c.Log())
	}
	return nil
}

func (c *child) hasEnded() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

// Kill kills the process (kill -9) and waits until it has ended. A process that has ended already is no error.
func (c *child) Kill() {
	c.command.Process.Kill() // an error means that it has ended already
	<-c.exited
}

// Usage returns the processor time and the peak memory of the process, which must have ended.
func (c *child) Usage() (cpu time.Duration, maxMemoryKiB int64) {
	state := c.command.ProcessState
	if usage, ok := state.SysUsage().(*syscall.Rusage); ok {
		maxMemoryKiB = usage.Maxrss
	}
	return state.UserTime() + state.SystemTime(), maxMemoryKiB
}

// Log returns the end of the process's output.
func (c *child) Log() string { return c.log.String() }

// tail is a writer that keeps the last tailBytes.
type tail struct {
	mu    sync.Mutex
	bytes []byte
}

const tailBytes = 8 << 10 // enough to explain a failed start

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bytes = append(t.bytes, p...)
	if extra := len(t.bytes) - tailBytes; extra > 0 {
		t.bytes = bytes.Clone(t.bytes[extra:])
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.bytes)
}
