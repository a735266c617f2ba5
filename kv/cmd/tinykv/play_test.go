// Tests of "tinykv play" and "tinykv shell" as processes: on a pipe, on a terminal, and terminated
// by signals.

//go:build unix

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
	"tinykv/internal/sys/memlimit"
)

// command is a tinykv process. Its TMPDIR and HOME point to its own directory, tmp.
type command struct {
	*exec.Cmd
	t        *testing.T
	tmp      string
	out, err lockedBuffer
	input    io.Writer // set by start and startOnTerminal
	read     int       // how many bytes of c.out await has consumed
}

func newCommand(t *testing.T, args ...string) *command {
	t.Helper()
	c := &command{Cmd: exec.CommandContext(step(t), os.Args[0], args...), t: t, tmp: t.TempDir()}
	c.Env = append(os.Environ(), asProgram+"=1", "TMPDIR="+c.tmp, "HOME="+c.tmp)
	c.Stdout, c.Stderr = &c.out, &c.err
	return c
}

// lockedBuffer can be read while a process writes to it.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// start starts the command with a pipe as its input.
func (c *command) start() {
	c.t.Helper()
	input, err := c.StdinPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, c.Start())
	c.input = input
}

// startOnTerminal starts the command on a terminal and waits for the prompt.
func (c *command) startOnTerminal() {
	c.t.Helper()
	c.Stdout, c.Stderr = nil, nil
	c.Env = append(c.Env, "TERM=xterm")
	tty, err := pty.StartWithSize(c.Cmd, &pty.Winsize{Rows: 40, Cols: 120})
	if err != nil {
		prerequisite.Missing(c.t, "no terminal here: %v", err)
	}
	c.t.Cleanup(func() { tty.Close() })
	c.input = tty
	go func() { _, _ = io.Copy(&c.out, terminalOutput{tty}) }()
	c.await("tinykv> ")
}

// terminalOutput reads what a process prints to its terminal. If the process queries the cursor
// position with an escape sequence, terminalOutput responds with "row 1, column 1", as a real
// terminal would.
type terminalOutput struct{ tty *os.File }

func (o terminalOutput) Read(p []byte) (int, error) {
	n, err := o.tty.Read(p)
	if bytes.Contains(p[:n], []byte("\x1b[6n")) {
		_, _ = o.tty.WriteString("\x1b[1;1R")
	}
	return n, err
}

const (
	ctrlC = "\x03"
	ctrlD = "\x04"
	tab   = "\t"
	enter = "\r"
)

func (c *command) press(keys string) {
	c.t.Helper()
	_, err := io.WriteString(c.input, keys)
	require.NoError(c.t, err)
}

// failedLine matches the shell's error message for a piped line that failed.
var failedLine = regexp.MustCompile(`(?m)^line \d+: .*\n`)

// await waits for output that matches pattern and returns the captured groups. It searches only the
// output after its previous match. A failed line ends the test, so a test that expects one must
// redirect Stderr to c.out.
func (c *command) await(pattern string) []string {
	c.t.Helper()
	match := regexp.MustCompile(pattern)
	deadline := time.Now().Add(stepTimeout)
	for {
		text := c.out.String()[c.read:]
		if found := match.FindStringSubmatchIndex(text); found != nil {
			submatches := match.FindStringSubmatch(text)[1:]
			c.read += found[1] // the end of the match
			return submatches
		}
		require.Empty(c.t, failedLine.FindString(c.err.String()), "a line has failed instead of printing %q", pattern)
		require.True(c.t, time.Now().Before(deadline), "no %s in %q after %v\n%s",
			pattern, text, stepTimeout, c.err.String())
		time.Sleep(5 * time.Millisecond)
	}
}

// do sends a line and waits for its result.
func (c *command) do(line, pattern string) []string {
	c.t.Helper()
	c.press(line + "\n")
	return c.await(pattern)
}

// assertNoDirectory asserts that play's data has been deleted.
func (c *command) assertNoDirectory() {
	c.t.Helper()
	left, err := filepath.Glob(filepath.Join(c.tmp, "tinykv-play-*"))
	require.NoError(c.t, err)
	assert.Empty(c.t, left)
}

// forStores runs a test against both a standalone store and a three-store cluster.
func forStores(t *testing.T, test func(t *testing.T, stores string)) {
	t.Parallel() // it mostly waits
	for _, stores := range []string{"1", "3"} {
		t.Run(stores+" stores", func(t *testing.T) { test(t, stores) })
	}
}

func TestPlayRunsCommandsFromAPipe(t *testing.T) {
	forStores(t, func(t *testing.T, stores string) {
		c := newCommand(t, "play", "--stores", stores)
		c.Stdin = strings.NewReader("put a 1\nget a\nput \"hello world\" \\x00\\xff\nscan\n")
		require.NoError(t, c.Run(), c.err.String())
		assert.Equal(t, "OK\n1\nOK\na              1\n\"hello world\"  \\x00\\xff\n(2 pairs)\n", c.out.String())
		assert.Empty(t, c.err.String())
		c.assertNoDirectory()
	})
}

func TestPlayKeepsTheLogsOfItsLastRun(t *testing.T) {
	t.Parallel() // it mostly waits
	logs := t.TempDir()
	for _, name := range []string{"store2.log", "notes.log"} {
		require.NoError(t, os.WriteFile(filepath.Join(logs, name), nil, 0o644))
	}
	c := newCommand(t, "play", "--stores", "1", "--log-dir", logs)
	c.Stdin = strings.NewReader("put a 1\n")
	require.NoError(t, c.Run(), c.err.String())
	assert.Contains(t, c.err.String(), logs)
	assert.FileExists(t, filepath.Join(logs, "store1.log"))
	assert.NoFileExists(t, filepath.Join(logs, "store2.log"), "it is from an earlier run")
	assert.FileExists(t, filepath.Join(logs, "notes.log"))
	c.assertNoDirectory()
}

func TestSingleStoreKeepsItsDataWhenItIsKilled(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCommand(t, "play", "--stores", "1")
	c.Stdin = strings.NewReader("put a 1\nkill 1\nrestart 1\nget a\n")
	require.NoError(t, c.Run(), c.err.String())
	assert.Equal(t, "OK\nOK\nOK\n1\n", c.out.String())
}

func TestPlayReportsLinesThatFail(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCommand(t, "play")
	c.Stdin = strings.NewReader("put a 1\ngte a\nkill 1\nkill 1\nresume 2\nkill 7\n")
	assert.Error(t, c.Run())
	assert.Equal(t, 1, c.ProcessState.ExitCode())
	for _, want := range []string{
		"line 2: unknown command gte: did you mean get?", "line 4: store 1 isn't running: use restart 1",
		"line 5: store 2 is not paused", "line 6: unknown store 7: the stores are 1 2 3",
	} {
		assert.Contains(t, c.err.String(), want)
	}
	c.assertNoDirectory()
}

func TestPlayRefusesBadNumbersOfStores(t *testing.T) {
	for _, stores := range []string{"0", "-1", "1000"} {
		assertRefused(t, "use 1 to 9", "play", "--stores", stores)
	}
}

func TestPlayEndedByASignalLeavesNothing(t *testing.T) {
	forStores(t, func(t *testing.T, stores string) {
		signals := []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP}
		if stores == "3" && !prerequisite.HasTime() {
			signals = signals[:1]
		}
		for _, signal := range signals {
			c := newCommand(t, "play", "--stores", stores)
			c.start()
			c.do("put a 1", "OK\n")
			require.NoError(t, c.Process.Signal(signal))
			_ = c.Wait()
			assert.Equal(t, 1, c.ProcessState.ExitCode(), signal)
			assert.Contains(t, c.err.String(), "stopped by a signal")
			c.assertNoDirectory()
		}
	})
}

func TestPlayInterruptedWhileStartingLeavesNothing(t *testing.T) {
	c := newCommand(t, "play")
	c.start()
	require.Eventually(t, func() bool {
		created, _ := filepath.Glob(filepath.Join(c.tmp, "tinykv-play-*"))
		return len(created) > 0
	}, stepTimeout, time.Millisecond)
	require.NoError(t, c.Process.Signal(syscall.SIGINT))
	assert.EqualError(t, c.Wait(), "exit status 1")
	assert.Contains(t, c.err.String(), "stopped by a signal")
	c.assertNoDirectory()
}

// leaderInSummary finds the leader in the summary at the end of the "status" output.
var leaderInSummary = regexp.MustCompile(`^region 1: leader is store (\d)`)

// leader waits for a leader and returns its store id. old is the id of a store to ignore, or "" if
// any leader will do.
func (c *command) leader(old string) string {
	c.t.Helper()
	for {
		summary := c.do("status", `\((.*)\)\n`)[0] // the last line, which is in parentheses
		match := leaderInSummary.FindStringSubmatch(summary)
		if match == nil {
			continue // the region currently has no leader
		}
		if leader := match[1]; leader != old {
			return leader
		}
	}
}

// The leader is killed, the next leader is paused, and the one after that is cut off. Reads and
// writes must succeed during each fault.
func TestPlayServesWhileStoresFail(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCommand(t, "play")
	c.start()
	c.do("put k 1", "OK\n")

	killed := c.leader("")
	c.do("kill "+killed, "OK\n")
	c.do("put k 2", "OK\n")
	c.do("restart "+killed, "OK\n")

	paused := c.leader("")
	c.do("pause "+paused, "OK\n")
	cut := c.leader(paused)
	c.do("get k", "^2\n") // the client tries the paused store first
	c.do("put k 3", "OK\n")
	c.do("resume "+paused, "OK\n")
	c.do("get k", "^3\n")

	c.do("partition "+cut, "OK\n")
	c.leader(cut)
	c.do("get k", "^3\n") // the client tries the cut-off store first
	c.do("put k 4", "OK\n")
	c.do("status", "(?s)alive, cut off.*\\)\n")
	c.do("heal", "OK\n")
	c.do("get k", "^4\n")

	for _, id := range []string{"1", "2"} {
		c.do("leader "+id, "OK\n")
		assert.Equal(t, id, c.leader(""))
	}
	c.press("quit\n")
	assert.NoError(t, c.Wait(), c.err.String())
	c.assertNoDirectory()
}

// The leader crashes after applying a put but before responding. The client must report an unknown
// outcome, and the value must be present. The session comes from doc/reference/fail-points.md.
func TestWriteSurvivesACrashBeforeItsResponse(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCommand(t, "play", "--stores", "3")
	c.Stderr = &c.out
	c.start()
	c.do("failpoint 1 nowhere crash", `no fail point "nowhere": use one of before-write-log.*\n`)
	c.do("failpoint 1 before-response explode", `use crash, pause.*\n`)
	for _, id := range []string{"1", "2", "3"} { // on a busy machine the leader may change
		c.do("failpoint "+id+" before-response crash", "OK\n")
	}
	c.do("failpoint 1", `before-response +crash +0\n`)
	c.do("put a 1", `undetermined.*\n`)
	c.do("get a", "^1\n")
	c.do("status", `ended: .*fail point fired.*before-response`)
	c.press("quit\n")
	_ = c.Wait() // the exit status is 1 because some lines failed
}

// The test types the shell commands that change regions, which the web page's buttons also send.
// The first argument to transfer, add-peer, remove-peer and move is a region, and the rest are
// stores.
func TestPlayChangesRegionsThroughTheScheduler(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCommand(t, "play")
	c.Stderr = &c.out
	c.start()
	// do runs a command and returns the first line of its output.
	do := func(format string, args ...any) string {
		t.Helper()
		return c.do(fmt.Sprintf(format, args...), `^(.*)\n`)[0]
	}
	// change runs a command and checks that region 1 is on wantStores as soon as the command
	// returns. It returns the store that leads the region.
	change := func(line, wantStores string) string {
		t.Helper()
		require.Equal(t, "OK", do("%s", line), line)
		// The region's row ends with its epoch (such as 1/1), its stores and its leader.
		columns := c.do("region a", `^REGION.*\n.*/\d+ +(.*\S)  +(\S+)\n`)
		stores, leader := columns[0], columns[1]
		require.Equal(t, wantStores, stores, line)
		return leader
	}

	require.Equal(t, "OK", do("put z 1"))
	added := c.do("add-store", `^store (\d+)\n`)[0]
	leader := change("transfer 1 2", "1 2 3")
	require.Equal(t, "2", leader)

	change("add-peer 1 "+added, "1 2 3 "+added)
	leader = change("leader "+added, "1 2 3 "+added)
	require.Equal(t, added, leader)

	leader = change("remove-peer 1 "+added, "1 2 3")
	require.Contains(t, []string{"1", "2", "3"}, leader)

	leader = change("transfer 1 3", "1 2 3")
	require.Equal(t, "3", leader)
	change("move 1 3 "+added, "1 2 "+added)

	// Impossible changes are refused with a reason.
	assert.Contains(t, do("move 1 3 2"), "no replica on store 3")
	assert.Contains(t, do("move 1 1 2"), "doesn't have one yet")
	assert.Contains(t, do("add-peer 1 999"), "a store that is up")
	assert.Contains(t, do("transfer 1 3"), "no replica on store 3")
	assert.Contains(t, do("transfer 999 1"), "doesn't know of region 999")
	assert.Contains(t, do("merge 1 1"), "not neighbours")

	// The two halves of a split are on different stores when they merge.
	created := c.do("split m", `^new regions: (\d+)\n`)[0]
	require.Equal(t, "OK", do("move %s 1 3", created))
	assert.Contains(t, do("merge 1 %s", created), "merge "+created+" 1")
	change("merge "+created+" 1", "1 2 "+added)
	assert.Equal(t, "1", do("get z"))
	assert.Contains(t, do("check 1"), "all replicas have checksum")
	assert.Equal(t, "OK", do("drain 1"))
	assert.Equal(t, "OK", do("undrain 1"))
	c.press("quit\n")
	_ = c.Wait() // the exit status is 1 because some lines failed
}

// tinykv play is killed with SIGKILL, so it can't stop its stores. They must exit anyway.
func TestStoresEndWithAKilledPlay(t *testing.T) {
	t.Parallel() // it mostly waits
	c := newCommand(t, "play")
	c.start()
	table := c.do("status", `(?s)STORE(.*)\(region`)[0]
	// In the table of stores, the process id comes before the address.
	pids := regexp.MustCompile(`\s(\d+)\s+127\.0\.0\.1`).FindAllStringSubmatch(table, -1)
	require.Len(t, pids, 3, table)
	c.do("pause 2", "OK\n") // the hard case: a paused store can't notice that the pipe from its parent has closed
	require.NoError(t, c.Process.Kill())
	_ = c.Wait()
	for _, m := range pids {
		pid, err := strconv.Atoi(m[1])
		require.NoError(t, err)
		assert.Eventually(t, func() bool { return hasEnded(pid) }, stepTimeout, 10*time.Millisecond,
			"process %d is alive", pid)
	}
}

// hasEnded reports whether a process is gone or is a zombie, meaning that it has exited but its
// parent hasn't collected the exit status yet.
func hasEnded(pid int) bool {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	isGone := errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) // signal 0 only checks that the process exists
	isZombie := bytes.Contains(stat, []byte(") Z "))
	return isGone || isZombie
}

func TestPlayOnATerminalHasCompletionAndHistory(t *testing.T) {
	forStores(t, func(t *testing.T, stores string) {
		c := newCommand(t, "play", "--stores", stores)
		c.startOnTerminal()
		assert.Contains(t, c.out.String(), "Try:")
		c.press("put a 17" + enter)
		c.await("OK")
		c.press("sc" + tab + enter) // completes to "scan "
		c.await(`\(1 pair\)`)
		c.press("gte a" + enter)
		c.await("did you mean get")
		c.await("tinykv> ")        // until the prompt appears, ctrl-C would send a signal to the previous command
		c.press("rubbish" + ctrlC) // clears the line
		c.await(`\^C`)
		c.press("get a" + enter)
		c.await("17\r\n")
		c.press(ctrlD)
		assert.NoError(t, c.Wait())
		c.assertNoDirectory()
		history, err := os.ReadFile(filepath.Join(c.tmp, historyName))
		require.NoError(t, err)
		assert.Contains(t, string(history), "put a 17\n")
	})
}

func TestPlayOnATerminalEndsWithQuitCtrlCAndSIGTERM(t *testing.T) {
	t.Parallel() // it mostly waits
	for name, leave := range map[string]func(*command){
		"quit":    func(c *command) { c.press("quit" + enter) },
		"ctrl-C":  func(c *command) { c.press(ctrlC) },
		"SIGTERM": func(c *command) { _ = c.Process.Signal(syscall.SIGTERM) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCommand(t, "play", "--stores", "1")
			c.startOnTerminal()
			leave(c)
			assert.NoError(t, c.Wait(), c.out.String())
			c.assertNoDirectory()
		})
	}
}

func TestShellRunsOneCommand(t *testing.T) {
	t.Parallel() // it mostly waits
	_, scheduler := serveStandalone(t, program, filepath.Join(t.TempDir(), "data"), "pebble")
	for _, x := range []struct {
		args []string
		want string
	}{
		{[]string{"--escapes", "put", "a b", `\xff`}, "OK\n"},
		{[]string{"get", "a b"}, "\xff\n"},
		{[]string{"--json", "scan"}, `{"pairs":[{"key":"a b","value_base64":"/w=="}],"more":false}` + "\n"},
	} {
		c := newCommand(t, append([]string{"shell", "--scheduler", scheduler}, x.args...)...)
		require.NoError(t, c.Run(), c.err.String())
		assert.Equal(t, x.want, c.out.String())
	}
}

func TestShellWithoutASchedulerSaysWhatToDo(t *testing.T) {
	const unused = "127.0.0.1:1" // no other test can get this port
	assertRefused(t, "scheduler at "+unused, "shell", "--scheduler", unused, "--timeout", "200ms", "get", "a")
}

// Every process exceeds 1 MiB, so that limit simulates a student's infinite loop.
func TestProcessThatRunsOutOfMemoryEndsAndSaysSo(t *testing.T) {
	const says = "out of memory: more than 1 MiB"
	t.Run("play", func(t *testing.T) {
		c := newCommand(t, "play")
		c.Env = append(c.Env, memlimit.Variable+"=1")
		c.start()
		assert.Error(t, c.Wait())
		assert.Contains(t, c.err.String(), says)
	})
	t.Run("store", func(t *testing.T) {
		limited := launcher.Program{Env: []string{asProgram + "=1", memlimit.Variable + "=1"}}
		store := run(t, limited, serveArgs(filepath.Join(t.TempDir(), "data"), "pebble")...)
		awaitExit(t, store)
		assert.Contains(t, store.Log(), says)
	})
}

func TestStoresOfPlayHaveAMemoryLimit(t *testing.T) {
	t.Setenv(memlimit.Variable, "")
	cfg := playFlags{stores: 3}.clusterConfig(t.TempDir(), nil)
	assert.Contains(t, cfg.Program.Env, "TINYKV_MAX_MIB=1024")
}
