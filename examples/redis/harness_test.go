// Test fronts and a client that shows replies exactly as they were sent.

package main

import (
	"bufio"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
)

// beFront is an environment variable. If it is set, the test binary runs main instead of the tests.
const beFront = "TINYKV_TEST_REDIS_FRONT"

func TestMain(m *testing.M) {
	if os.Getenv(beFront) != "" {
		main()
		return
	}
	m.Run()
}

// launchFront starts a front in its own process so that a test can kill it.
func launchFront(t *testing.T, cluster testcluster.Cluster, flags ...string) *launcher.Process {
	process, err := launcher.Start(launcher.Program{Env: []string{beFront + "=1"}}, filepath.Join(t.TempDir(), "log"),
		append(flags, "-scheduler", cluster.SchedulerAddr(), "-addr", "127.0.0.1:0")...)
	require.NoError(t, err)
	t.Cleanup(process.Kill)
	return process
}

// startFrontProcess is like launchFront, but waits for the front and returns its address.
func startFrontProcess(t *testing.T, cluster testcluster.Cluster, flags ...string) (*launcher.Process, string) {
	process := launchFront(t, cluster, flags...)
	ready, err := process.AwaitReady(t.Context())
	require.NoError(t, err)
	return process, ready["addr"]
}

// startFront runs a front in the test process and returns its address.
func startFront(t *testing.T, cluster testcluster.Cluster) string {
	return testcluster.Serve(t, newServer(cluster.Client))
}

// connection is a minimal Redis client. Any network error fails the test.
type connection struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func dial(t *testing.T, addr string) *connection {
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return &connection{t, conn, bufio.NewReader(conn)}
}

// A container is a RESP3 set or map. A map's items alternate between keys and values.
type container struct {
	kind  byte // '~' for a set, '%' for a map
	items []any
}

// do sends a command and returns its reply in one of these forms:
//
//	[]any                an array of replies
//	container            a set or a map
//	"nil", "nil array"   the two nulls of RESP2
//	another string       the type byte and the content: "+OK", "-ERR ...", ":1", "$text"
func (c *connection) do(words ...string) any {
	c.send(string(bulks(words)))
	return c.receive()
}

// doAll sends semicolon-separated commands and returns the last reply.
func (c *connection) doAll(commands string) (last any) {
	for command := range strings.SplitSeq(commands, ";") {
		last = c.do(strings.Fields(command)...)
	}
	return last
}

func (c *connection) send(data string) {
	require.NoError(c.t, c.conn.SetDeadline(time.Now().Add(testcluster.Timeout)))
	_, err := io.WriteString(c.conn, data)
	require.NoError(c.t, err)
}

// receive reads one reply and returns it in the same form as connection.do.
func (c *connection) receive() any {
	line, err := c.in.ReadString('\n')
	require.NoError(c.t, err)
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:]) // the length, for types that have one
	switch {
	case line == "$-1":
		return "nil"
	case line == "*-1":
		return "nil array"
	case line[0] == '$', line[0] == '=': // a bulk string or a verbatim string
		data := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(c.in, data)
		require.NoError(c.t, err)
		return line[:1] + string(data[:n])
	case line[0] == '*', line[0] == '~', line[0] == '%': // an array, a set or a map
		if line[0] == '%' {
			n *= 2 // a map's length counts pairs
		}
		items := make([]any, n)
		for i := range items {
			items[i] = c.receive()
		}
		if line[0] != '*' {
			return container{line[0], items}
		}
		return items
	}
	return line
}

// storedPairs returns the pairs in the cluster whose keys have the given prefix.
func storedPairs(t *testing.T, c *client.Client, prefix string) (pairs []client.Pair) {
	require.NoError(t, newServer(c).transact(t.Context(), nil, func(t *transaction) {
		pairs = t.scan(withPrefix(prefix), ascending, 1<<30)
	}))
	return pairs
}

// dataPairs returns all of the front's pairs except for the key counts.
func dataPairs(t *testing.T, c *client.Client) []client.Pair {
	return slices.DeleteFunc(storedPairs(t, c, "redis/"), func(pair client.Pair) bool {
		return string(pair.Key) == baseKey || strings.HasPrefix(string(pair.Key), gapPrefix)
	})
}

// sweepAll runs the sweeper until it has freed all deleted and expired keys.
func sweepAll(t *testing.T, c *client.Client) {
	s := newServer(c)
	for more := true; more; {
		var err error
		more, err = s.Sweep(t.Context())
		require.NoError(t, err)
	}
}
