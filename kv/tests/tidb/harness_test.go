// Clusters and connections for the tests.

package tidb

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	launcher "tinykv/kv/tests/tidb/_launcher"
)

const (
	root = "../../.." // the root of the repository
	// waitTimeout bounds every wait. It is long, so that a busy machine doesn't fail a test.
	waitTimeout = 10 * time.Minute
)

var sharedCluster *cluster

func TestMain(m *testing.M) {
	m.Run()
	if sharedCluster != nil {
		_ = sharedCluster.stop()
	}
}

// shared returns a cluster with one TiDB for all tests that break nothing. Parallel tests must not
// call it.
func shared(t testing.TB) *cluster {
	if sharedCluster == nil {
		sharedCluster = launch(t, "")
	}
	return sharedCluster
}

// startCluster returns a cluster that ends with the test. It passes flags to "tinykv sql".
func startCluster(t testing.TB, flags string) *cluster {
	c := launch(t, flags)
	t.Cleanup(func() {
		if t.Failed() {
			warnings := lastOf(20, c.warnings(t))
			t.Logf("the last warnings of the first TiDB:\n%s", strings.Join(warnings, "\n"))
		}
		_ = c.stop() // the exit status is not 0 if any statement at the prompt has failed
	})
	return c
}

// cluster is a running "make sql".
type cluster struct {
	scheduler string   // HOST:PORT
	servers   []string // HOST:PORT of each TiDB
	dir       string   // has the logs, and the data of each store

	cmd    *exec.Cmd
	mu     sync.Mutex     // guards the prompt
	input  io.WriteCloser // the standard input of cmd
	output *os.File       // the standard output and standard error of cmd
	lines  *bufio.Reader  // reads output
}

// runMake returns a command that runs make in the root of the repository. The command doesn't
// inherit the flags of a make that runs these tests.
func runMake(args ...string) *exec.Cmd {
	cmd := exec.Command("make", args...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
	return cmd
}

// program returns the path of one of TiDB's programs, and builds it if need be.
func program(t testing.TB, name string) string {
	path := os.Getenv("TIDB")
	if path == "" {
		path = filepath.Join("bin", name)
		output, err := runMake(path).CombinedOutput()
		require.NoError(t, err, "%s", output)
	} else if name != "tidb-server" {
		path = filepath.Join(filepath.Dir(path), name)
	}
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(root, path)
}

// launch starts "make sql" with flags for "tinykv sql", and reads the cluster's addresses from its
// greeting. The empty --prefer-addr lets the scheduler take any free port. With --force the prompt
// continues after an error, as it does for a person.
func launch(t testing.TB, flags string) *cluster {
	c := &cluster{cmd: runMake("sql", "FLAGS=--force --prefer-addr= "+flags)}
	output, writer, err := os.Pipe()
	require.NoError(t, err)
	c.output = output
	c.lines = bufio.NewReader(output)
	c.cmd.Stdout = writer
	c.cmd.Stderr = writer
	c.input, err = c.cmd.StdinPipe() // if this process dies, the cluster ends with its input
	require.NoError(t, err)
	require.NoError(t, c.cmd.Start())
	writer.Close()

	// The greeting has "scheduler at HOST:PORT", "Logs: DIR", and "mysql -h HOST -P PORT" for each
	// TiDB.
	greeting := c.enter(t, "")
	c.scheduler = regexp.MustCompile(`scheduler at ([\d.]+:\d+)`).FindStringSubmatch(greeting)[1]
	c.dir = regexp.MustCompile(`Logs: +(.*)`).FindStringSubmatch(greeting)[1]
	for _, m := range regexp.MustCompile(`mysql -h (\S+) -P (\d+)`).FindAllStringSubmatch(greeting, -1) {
		c.servers = append(c.servers, m[1]+":"+m[2])
	}
	return c
}

func (c *cluster) stop() error {
	c.input.Close()
	defer c.output.Close()
	return c.cmd.Wait()
}

// lineNumber is what the prompt puts before an error if it reads from a pipe.
var lineNumber = regexp.MustCompile(`(?m)^line \d+: `)

// enter types lines at the prompt, and returns what a person would see.
func (c *cluster) enter(t testing.TB, lines string) string {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	// The command \echo prints this marker after the output of the lines.
	const end = "end of the output\n"
	_, _ = io.WriteString(c.input, lines+"\n\\echo "+end) // if the prompt has ended, its output says why
	require.NoError(t, c.output.SetReadDeadline(time.Now().Add(waitTimeout)))
	var seen string
	for {
		line, err := c.lines.ReadString('\n')
		require.NoError(t, err, "after %q:\n%s", lines, seen)
		if line == end {
			return lineNumber.ReplaceAllString(seen, "error: ")
		}
		seen += line
	}
}

// command runs a command of the cluster's shell, such as "kill 2", which must succeed.
func (c *cluster) command(t testing.TB, format string, args ...any) {
	t.Helper()
	require.NotContains(t, c.enter(t, `\`+fmt.Sprintf(format, args...)), "error: ")
}

var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: waitTimeout}

// ask decodes an answer of the scheduler's HTTP API.
func (c *cluster) ask(t testing.TB, path string, answer any) {
	t.Helper()
	res, err := httpClient.Get("http://" + c.scheduler + "/pd/api/v1" + path)
	require.NoError(t, err)
	defer res.Body.Close()
	require.NoError(t, json.NewDecoder(res.Body).Decode(answer))
}

// warnings returns the warnings and errors in the log of the first TiDB. It omits lines about
// slowness, which a busy machine causes.
func (c *cluster) warnings(t testing.TB) []string {
	log, err := os.ReadFile(filepath.Join(c.dir, "tidb1", "tidb.log"))
	assert.NoError(t, err)
	// A line begins with "[TIME] [WARN] " or "[TIME] [ERROR] ". Long lines are cut off.
	all := regexp.MustCompile(`(?m)^\[[^]]*\] \[(WARN|ERROR)\] .{0,400}`).FindAllString(string(log), -1)
	return slices.DeleteFunc(all, func(line string) bool { return strings.Contains(line, "slow") })
}

func lastOf(n int, lines []string) []string { return lines[max(0, len(lines)-n):] }

// startUnistore starts a TiDB on its own storage, which ends with the test, and returns its
// address.
func startUnistore(t testing.TB) string {
	addr, err := launcher.Reserve()
	require.NoError(t, err)
	t.Cleanup(addr.Release)
	host, port, _ := net.SplitHostPort(addr.String())
	dir := t.TempDir()
	log := filepath.Join(dir, "tidb.log")
	server := launcher.Program{Command: []string{program(t, "tidb-server")}, Env: []string{"TMPDIR=" + dir}}
	p, err := launcher.Start(server, log,
		"--store=unistore", "--path="+filepath.Join(dir, "data"), "--host="+host, "-P="+port,
		"--report-status=false", "--socket=",
		"--temp-dir="+dir, "--log-file="+log, "--log-slow-query="+filepath.Join(dir, "slow.log"))
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	db := open(t, addr.String(), "test")
	await(t, "TiDB answers", func() bool {
		require.True(t, p.Running(), p.LastLine())
		return db.Ping() == nil
	})
	return addr.String()
}

// open returns connections to a database, which may be followed by the driver's parameters:
// "test?parseTime=true".
func open(t testing.TB, addr, database string) *sql.DB {
	db, err := sql.Open("mysql", fmt.Sprintf("root@tcp(%s)/%s", addr, database))
	require.NoError(t, err)
	db.SetMaxIdleConns(16)
	t.Cleanup(func() { db.Close() })
	return db
}

// connection is a *sql.DB, *sql.Conn or *sql.Tx.
type connection interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

// execute runs statements, which must succeed.
func execute(t testing.TB, db connection, statements ...string) {
	t.Helper()
	for _, s := range statements {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		_, err := db.ExecContext(ctx, s)
		cancel()
		require.NoError(t, err, "%.200s", s)
	}
}

// queryOne returns the only value of a query.
func queryOne[T any](t testing.TB, db connection, query string, args ...any) (value T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, db.QueryRowContext(ctx, query, args...).Scan(&value), query)
	return value
}

// await waits until a condition holds.
func await(t testing.TB, what string, holds func() bool) {
	t.Helper()
	start := time.Now()
	for !holds() {
		waited := time.Since(start)
		require.Less(t, waited, waitTimeout, "waited in vain until %s", what)
		// The pause grows with the time waited, from 50 ms to a second.
		time.Sleep(min(time.Second, 50*time.Millisecond+waited/20))
	}
}

// size returns the size for a short or a full run.
func size(short, full int) int {
	if testing.Short() {
		return short
	}
	return full
}
