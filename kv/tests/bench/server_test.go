// The server under load, running in its own process.

package bench

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/launcher"
)

// kv is our server binary, built once for all benchmarks.
var kv launcher.Program

func TestMain(m *testing.M) {
	beMember() // doesn't return if this process was started as an etcd member
	dir, err := os.MkdirTemp("", "tinykv-bench-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := 1
	if kv, err = launcher.BuildKV(context.Background(), dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	} else {
		code = m.Run()
	}
	os.RemoveAll(dir)
	os.Exit(code)
}

// process is a running server.
type process struct {
	scheduler, status string // addresses
}

// startServer runs a server in its own directory until the benchmark ends.
func startServer(b *testing.B, engine string) process {
	b.Helper()
	c, err := launcher.StartCluster(b.Context(), launcher.ClusterConfig{
		Dir:        b.TempDir(),
		Program:    kv,
		Stores:     1,
		Standalone: true,
		StoreFlags: []string{"--engine", engine, "--log-level", "error"},
	})
	require.NoError(b, err)
	b.Cleanup(func() {
		assert.NoError(b, c.Shutdown(context.Background()), c.Log())
		c.Close()
	})
	return process{scheduler: c.SchedulerAddr(), status: c.StatusAddr(1)}
}

// used is what the server has used since it started.
type used struct {
	cpu   time.Duration
	syncs float64
}

// used reads the server's own counters.
func (p process) used(b *testing.B) used {
	b.Helper()
	client := http.Client{Timeout: 10 * time.Second}
	resp, err := client.Get("http://" + p.status + "/metrics")
	require.NoError(b, err)
	defer resp.Body.Close()
	// Each metrics line consists of a name with its labels, a space, and a value.
	values := map[string]float64{}
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if v, err := strconv.ParseFloat(value, 64); err == nil {
			values[name] = v
		}
	}
	seconds, found := values["process_cpu_seconds_total"]
	syncs := values[`tinykv_engine_syncs_total{db="kv"}`] // badger doesn't count them
	require.True(b, found)
	return used{cpu: time.Duration(seconds * float64(time.Second)), syncs: syncs}
}
