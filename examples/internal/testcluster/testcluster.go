// Package testcluster starts what the examples' tests need: clusters of real processes, fronts (our
// Redis and MongoDB servers; see package front), and the original servers that the fronts are
// compared against.
package testcluster

import (
	"context"
	"net"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"tinykv/examples/internal/front"
	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
	"tinykv/kv/client"
	"tinykv/kv/tools/play"
)

// Timeout bounds every wait in a test. Only a failing test waits that long.
const Timeout = 2 * time.Minute

// build compiles the server once for all tests in a package and returns its path. Tests run in
// examples/NAME, so "../.." is the root of the tree.
var build = sync.OnceValues(func() (string, error) {
	program, err := filepath.Abs("../../bin/tinykv")
	if err != nil {
		return "", err
	}
	return program, launcher.Build(context.Background(), "../..", program, "./kv/cmd/tinykv")
})

// Program builds the server if it is out of date, and returns its path.
func Program(t testing.TB) string {
	program, err := build()
	require.NoError(t, err)
	return program
}

// Cluster is a cluster that lives until its test ends.
type Cluster struct {
	*play.Cluster
	Client *client.Client
}

// Start starts a cluster. If stores is 1, it runs a standalone store.
func Start(t testing.TB, stores int) Cluster {
	cfg := play.Config{
		Dir:        t.TempDir(),
		Stores:     stores,
		Standalone: stores == 1,
		Program:    launcher.Program{Command: []string{Program(t)}},
	}
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	cluster, err := play.Start(ctx, cfg)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	c, err := front.Connect(ctx, cluster.SchedulerAddr())
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return Cluster{cluster, c}
}

// KillLeader kills the store that leads the first region.
func (c Cluster) KillLeader(ctx context.Context) error {
	info, _, err := c.Client.Scheduler().Region(ctx, nil) // the empty key is in the first region
	if err != nil {
		return err
	}
	return c.Kill(info.Leader.StoreID)
}

// LosingClient returns a client that drops the reply to every prewrite and calls lost each time. A
// small transaction commits with its prewrite alone, so the commit takes effect but the client
// can't know that it did.
func (c Cluster) LosingClient(t testing.TB, lost func()) *client.Client {
	lose := func(ctx context.Context, rpc client.RPC) (client.Response, error) {
		res, err := rpc.Send(ctx)
		if rpc.Method != "KvPrewrite" {
			return res, err
		}
		lost()
		return nil, status.Error(codes.Unavailable, "the test dropped the reply")
	}
	losing, err := client.New(client.Options{Scheduler: []string{c.SchedulerAddr()}, Interceptor: lose})
	require.NoError(t, err)
	t.Cleanup(func() { losing.Close() })
	return losing
}

// Serve runs a front in this process until the test ends, and returns its address.
func Serve(t testing.TB, s front.Server) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { front.Serve(t.Context(), listener, s) })
	t.Cleanup(serving.Wait)
	return listener.Addr().String()
}

// StartOriginal runs redis-server or mongod until the test ends, and returns its address. dirFlag
// is the program's flag for its data directory.
func StartOriginal(t testing.TB, program, dirFlag string, args ...string) string {
	if _, err := exec.LookPath(program); err != nil {
		prerequisite.Missing(t, "this test needs %s in the PATH", program)
	}
	addr, err := launcher.Reserve()
	require.NoError(t, err)
	t.Cleanup(addr.Release)
	_, port, _ := net.SplitHostPort(addr.String())
	dir := t.TempDir()
	args = append(args, dirFlag, dir, "--port", port)
	process, err := launcher.Start(launcher.Program{Command: []string{program}}, filepath.Join(dir, "log"), args...)
	require.NoError(t, err)
	t.Cleanup(process.Kill)
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", addr.String())
		return err == nil && conn.Close() == nil
	}, Timeout, 20*time.Millisecond, "%s isn't listening on %s", program, addr)
	return addr.String()
}
