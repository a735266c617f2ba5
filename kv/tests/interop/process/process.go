// Package process builds our servers from source and runs them as separate processes, as users do,
// on free ports and in the caller's directories. It knows their flags; package launcher handles the
// processes.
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
//  1. Start returns when the server serves, or with an error that contains the last line of its
//     log.
//  2. After Stop or Kill the process has ended. Its directory is left as it is.
//  3. A process ends with its context at the latest, and with its parent process.
package process

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"tinykv/kv/tests/interop/_launcher"
)

const (
	startLimit = 30 * time.Second // for replicas and commands, which take under a second, but longer on a busy machine
	tailBytes  = 8 << 10          // so much of a log's end is enough to explain a failure
	anyPort    = "127.0.0.1:0"
)

// Programs has the path of the executable kv.
type Programs struct{ Server string }

// In returns the programs that Build has put into dir.
func In(dir string) Programs {
	return Programs{Server: filepath.Join(dir, "kv")}
}

// Build compiles the programs of this tree into dir.
func Build(ctx context.Context, dir string) (Programs, error) {
	root, err := moduleRoot(ctx)
	if err != nil {
		return Programs{}, err
	}
	return In(dir), launcher.Build(ctx, root, dir+string(filepath.Separator), "./kv")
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
	*launcher.Process
	what string // for errors
}

// spawn runs a program whose data is at the path dir. Its log is beside that directory. The end of
// ctx kills the process.
func spawn(ctx context.Context, what, dir, program string, arguments ...string) (*child, error) {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return nil, err
	}
	p, err := launcher.Start(launcher.Program{Command: []string{program}}, dir+".log", arguments...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	context.AfterFunc(ctx, p.Kill)
	return &child{p, what}, nil
}

// launch calls spawn, and waits until the program serves. It returns the fields of the program's
// "ready" line.
func launch(ctx context.Context, what, dir, program string, arguments ...string) (*child, map[string]string, error) {
	c, err := spawn(ctx, what, dir, program, arguments...)
	if err != nil {
		return nil, nil, err
	}
	fields, err := c.AwaitReady(ctx)
	if err != nil {
		c.Kill()
		return nil, nil, fmt.Errorf("%s did not start: %w", what, err)
	}
	return c, fields, nil
}

// Stop sends SIGTERM and waits until the process has ended. An exit status other than 0 is an
// error.
func (c *child) Stop() error {
	if err := c.Process.Stop(context.Background()); err != nil {
		return fmt.Errorf("stop %s: %w", c.what, err)
	}
	return nil
}

// Usage returns the processor time and the peak memory of the process, which must have ended.
func (c *child) Usage() (cpu time.Duration, maxMemoryKiB int64) {
	state := c.State()
	if usage, ok := state.SysUsage().(*syscall.Rusage); ok {
		maxMemoryKiB = usage.Maxrss
	}
	return state.UserTime() + state.SystemTime(), maxMemoryKiB
}

// Log returns the end of the process's log.
func (c *child) Log() string {
	log := c.Process.Log()
	return log[max(0, len(log)-tailBytes):]
}
