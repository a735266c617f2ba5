// The server under load: a process of its own.

package bench

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/sys/launcher"
)

// binary is the program kv, built once for all benchmarks.
var binary string

func TestMain(m *testing.M) {
	beMember()
	dir, err := os.MkdirTemp("", "tinykv-bench-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	binary = filepath.Join(dir, "kv")
	code := 1
	if err := launcher.Build(context.Background(), "../../..", binary, "./kv"); err != nil {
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

// startServer runs a server in a directory of its own until the benchmark ends.
func startServer(b *testing.B, engine string) process {
	b.Helper()
	fields, err := start(b, launcher.Program{Command: []string{binary}}, "serve", "--data-dir",
		filepath.Join(b.TempDir(), "data"),
		"--engine", engine, "--log-level", "error", "--addr", "127.0.0.1:0", "--scheduler-addr", "127.0.0.1:0",
		"--status-addr", "127.0.0.1:0",
	).AwaitReady(b.Context())
	require.NoError(b, err)
	return process{scheduler: fields["scheduler"], status: fields["status"]}
}

// used is what the server has used since its start.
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
