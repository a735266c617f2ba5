// The processes under load: starting them, measuring their CPU time, and stopping them.

package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/launcher"
)

// killed holds the processes that a benchmark has killed on purpose.
var killed sync.Map

// start starts a server that stops when the benchmark ends, unless the benchmark kills it.
func start(b *testing.B, program launcher.Program, args ...string) *launcher.Process {
	b.Helper()
	p, err := launcher.Start(program, filepath.Join(b.TempDir(), "log"), args...)
	require.NoError(b, err)
	b.Cleanup(func() {
		if _, wasKilled := killed.Load(p); !wasKilled {
			assert.NoError(b, p.Stop(context.Background()), p.Log())
		}
	})
	return p
}

// freeAddrs returns addresses that are reserved until the benchmark ends.
func freeAddrs(b *testing.B, n int) (addrs []string) {
	b.Helper()
	for range n {
		addr, err := launcher.Reserve()
		require.NoError(b, err)
		b.Cleanup(addr.Release)
		addrs = append(addrs, addr.String())
	}
	return addrs
}

// takePeakMiB returns a process's peak resident memory since the last call, as reported by /proc.
func takePeakMiB(b *testing.B, pid int) float64 {
	b.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(b, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(rest, &kib)
	require.NoError(b, err)
	const resetPeak = "5" // see proc_pid_clear_refs(5)
	require.NoError(b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(resetPeak), 0))
	return kib / 1024
}

// clockTick is the unit of CPU time in /proc. It is the same on every Linux system.
const clockTick = 10 * time.Millisecond

// cpuOf returns the total CPU time of the processes, as reported by /proc.
func cpuOf(b *testing.B, pids []int) time.Duration {
	b.Helper()
	var ticks uint64
	for _, pid := range pids {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			b.Fatalf("the CPU time of other processes is read from /proc: %v", err)
		}
		_, rest, _ := strings.Cut(string(data), ") ") // skip the command name, which may contain spaces
		words := strings.Fields(rest)
		for _, word := range words[11:13] { // user time and kernel time
			n, err := strconv.ParseUint(word, 10, 64)
			if err != nil {
				b.Fatal(err)
			}
			ticks += n
		}
	}
	return time.Duration(ticks) * clockTick
}
