// Servers for the tests: built once, started by a test, and stopped at its end.

package interop_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pingcap/log"
	"github.com/stretchr/testify/require"
	"github.com/tikv/client-go/v2/rawkv"
	"go.uber.org/zap"

	"tinykv/kv/tests/interop/process"
)

// engines are the engines that a server can be started with.
var engines = []string{"pebble", "badger"}

// prompt is the time limit for an error that the client must report at once. It allows for a busy
// machine.
const prompt = 8 * time.Second

// programs are the servers' executables.
var programs process.Programs

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	// The client logs each connection. Option -v shows them.
	if !testing.Verbose() {
		log.ReplaceGlobals(zap.NewNop(), &log.ZapProperties{Level: zap.NewAtomicLevel()})
	}
	dir, err := os.MkdirTemp("", "interop-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	programs, err = process.Build(context.Background(), dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// start runs a server in a new directory until the test ends.
func start(t *testing.T, engine string) *process.Server {
	t.Helper()
	return startWith(t, process.Options{Dir: t.TempDir(), Engine: engine})
}

// startWith runs a server with these options until the test ends. An outgoing connection of another
// process may use the port of a requested address for a moment; then startWith tries again.
func startWith(t *testing.T, o process.Options) *process.Server {
	t.Helper()
	// Not the test's context: that one ends before the cleanup in which the server is stopped.
	server, err := process.Start(context.Background(), programs, o)
	for tries := 0; err != nil && strings.Contains(err.Error(), "in use") && tries < 20; tries++ {
		time.Sleep(250 * time.Millisecond) // until the port or the directory is free
		server, err = process.Start(context.Background(), programs, o)
	}
	require.NoError(t, err)
	t.Cleanup(func() {
		server.Kill()
		if t.Failed() {
			t.Logf("the server's last log lines:\n%s", server.Log())
		}
	})
	return server
}

// startCluster runs three stores and their scheduler until the test ends.
func startCluster(t *testing.T) *process.Cluster {
	t.Helper()
	return startClusterWith(t, process.ClusterOptions{})
}

// startClusterWith runs a cluster with these options, in a new directory, until the test ends.
func startClusterWith(t *testing.T, o process.ClusterOptions) *process.Cluster {
	t.Helper()
	o.Dir = t.TempDir()
	cluster, err := process.StartCluster(context.Background(), programs, o)
	require.NoError(t, err)
	t.Cleanup(func() {
		cluster.Close()
		if t.Failed() {
			t.Logf("last log lines:\n%s", cluster.Log())
		}
	})
	return cluster
}

// connect makes a raw client that is closed when the test ends.
func connect(t *testing.T, scheduler string) *rawkv.Client {
	t.Helper()
	client, err := rawkv.NewClientWithOpts(t.Context(), []string{scheduler})
	require.NoError(t, err, "connect a client to %s", scheduler)
	t.Cleanup(func() { client.Close() })
	return client
}
