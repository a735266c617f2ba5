// The benchmarks' load: closed-loop clients, each with one request in flight.

package bench

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"tinykv/internal/load"
)

// operation performs one request for client c; n numbers the operations across all clients, from 0.
type operation func(c, n int) error

// pace is the result of a run: throughput, latency and CPU time.
type pace struct {
	rate            float64 // operations per second, across all clients
	p50, p99, p999  time.Duration
	servers, client time.Duration // CPU time per operation, if measured
	busiest         time.Duration // CPU time per operation on the busiest server alone
	aborted         float64       // the fraction of transactions aborted by a write conflict
}

// run spreads b.N operations across clients, each with one operation outstanding. It reports and
// returns the throughput and latency percentiles. The first error stops the benchmark.
func run(b *testing.B, clients int, do operation) pace {
	b.Helper()
	pattern := load.Pattern{Clients: clients, Operations: b.N}
	b.ResetTimer()
	result, err := pattern.Run(b.Context(), 0, func(_ context.Context, c, n int) error { return do(c, n) })
	b.StopTimer()
	if err != nil {
		b.Fatal(err)
	}

	latencies := load.Latencies(result.Samples)
	p := pace{rate: result.Throughput, p50: load.Percentile(latencies, 50), p99: load.Percentile(latencies, 99)}
	b.ReportMetric(p.rate, "ops/s")
	b.ReportMetric(micros(p.p50), "p50-µs")
	b.ReportMetric(micros(p.p99), "p99-µs")
	b.ReportMetric(0, "ns/op") // 0 hides this column, which is only the inverse of ops/s
	return p
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// ownCPU returns the CPU time used by this process.
func ownCPU() time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		panic(fmt.Sprintf("getrusage for this process can't fail: %v", err))
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
