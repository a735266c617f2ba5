//go:build unix

package sim_test

import (
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tinykv/kv/sim"
	"tinykv/raft"
)

// BenchmarkSimulator measures how many seconds of virtual time one core simulates per second of CPU
// time, including all checks. For thousands of seeds to run in a few minutes, the result
// (virtual-s/s) must be at least 50.
//
//	go test ./kv/sim -run '^$' -bench Simulator
func BenchmarkSimulator(b *testing.B) {
	cores := runtime.GOMAXPROCS(1)
	defer runtime.GOMAXPROCS(cores)
	for _, test := range []struct {
		name string
		opts sim.Options
	}{
		{"three", sim.Options{}},
		{"no faults", sim.Options{NoFaults: true}},
		{"lease", sim.Options{Raft: raft.Config{ReadMode: raft.ReadLease}}},
		{"snapshots", sim.Options{Bias: sim.BiasSnapshots}},
		{"five", sim.Options{Stores: 5}},
		{"busy", sim.Options{NoFaults: true, Clients: 8, Keys: 32}},
		{"50 regions", sim.Options{Stores: 5, Regions: 50}},
	} {
		b.Run(test.name, func(b *testing.B) {
			b.ReportAllocs()
			var events, calls, virtual float64
			before := processorTime(b)
			for i := 0; i < b.N; i++ {
				res := sim.Run(uint64(i+1), test.opts)
				if res.Err != nil {
					b.Fatal(res.Err)
				}
				events += float64(res.Events)
				calls += float64(res.Counts.Writes + res.Counts.Reads)
				virtual += res.Now.Seconds()
			}
			took := (processorTime(b) - before).Seconds()
			b.ReportMetric(events/took, "events/s")
			b.ReportMetric(calls/took, "calls/s")
			b.ReportMetric(virtual/took, "virtual-s/s")
		})
	}
}

// processorTime returns the CPU time of this process, including garbage collection.
func processorTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
