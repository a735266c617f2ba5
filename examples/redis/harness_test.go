// A client that shows replies exactly as they were sent, and fronts for tests.

package main

import (
	"bufio"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/examples/internal/testcluster"
	"tinykv/kv/client"
	"tinykv/kv/sys/launcher"
)

// beFront in the environment makes the test binary run main.
const beFront = "TINYKV_TEST_REDIS_FRONT"

func TestMain(m *testing.M) {
	if os.Getenv(beFront) != "" {
		main()
		return
	}
	m.Run()
}

// startFrontProcess starts a front that can be killed.
func startFrontProcess(t *testing.T, cluster testcluster.Cluster) (*launcher.Process, string) {
	process, err := launcher.Start(launcher.Program{Env: []string{beFront + "=1"}}, filepath.Join(t.TempDir(), "log"),
		"-scheduler", cluster.SchedulerAddr(), "-addr", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(process.Kill)
	ready, err := process.AwaitReady(t.Context())
	require.NoError(t, err)
	return process, ready["addr"]
}

func startFront(t *testing.T, cluster testcluster.Cluster) string {
	return testcluster.Serve(t, newServer(cluster.Client))
}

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

// A container is a set or a map of RESP3. The items of a map are its keys and values in turn.
type container struct {
	kind  byte
	items []any
}

// do sends a command. A reply is a []any, a container, or a string that begins with its type:
// "+OK", "-ERR", ":1", "$text"; or "nil" or "nil array".
func (c *connection) do(words ...string) any {
	c.send(string(bulks(words)))
	return c.receive()
}

// doAll sends commands that are separated by semicolons, and returns the last reply.
func (c *connection) doAll(commands string) (last any) {
	for command := range strings.SplitSeq(commands, ";") {
		last = c.do(strings.Fields(command)...)
	}
	return last
}

func (c *connection) send(data string) {
	require.NoError(c.t, c.conn.SetDeadline(time.Now().Add(testcluster.Patience)))
	_, err := io.WriteString(c.conn, data)
	require.NoError(c.t, err)
}

func (c *connection) receive() any {
	line, err := c.in.ReadString('\n')
	require.NoError(c.t, err)
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch {
	case line == "$-1":
		return "nil"
	case line == "*-1":
		return "nil array"
	case line[0] == '$', line[0] == '=':
		data := make([]byte, n+2)
		_, err := io.ReadFull(c.in, data)
		require.NoError(c.t, err)
		return line[:1] + string(data[:n])
	case line[0] == '*', line[0] == '~', line[0] == '%':
		if line[0] == '%' {
			n *= 2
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

// storedPairs returns the pairs of the cluster whose keys have a prefix.
func storedPairs(t *testing.T, c *client.Client, prefix string) (pairs []client.Pair) {
	require.NoError(t, newServer(c).transact(t.Context(), nil, func(t *transaction) {
		pairs = t.scan(withPrefix(prefix), ascending, 1<<30)
	}))
	return pairs
}

func sweepAll(t *testing.T, c *client.Client) {
	for more := true; more; {
		var err error
		more, err = newServer(c).Sweep(t.Context())
		require.NoError(t, err)
	}
}
