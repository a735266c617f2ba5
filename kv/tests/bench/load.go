// The load generator: closed-loop clients, each with one request in flight.

package bench

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// operation performs one request for client c; n numbers the operations across all clients, from 0.
type operation func(c, n int) error

// pace is the result of a run: throughput, latency and CPU time.
type pace struct {
	rate            float64 // operations per second, across all clients
	p50, p99        time.Duration
	servers, client time.Duration // CPU time per operation, if measured
	busiest         time.Duration // CPU time per operation on the busiest server alone
	aborted         float64       // the fraction of transactions aborted by a write conflict
}

// run spreads b.N operations across clients, each with one operation outstanding. It reports and
// returns the throughput and latency percentiles. The first error stops the benchmark.
func run(b *testing.B, clients int, do operation) pace {
	b.Helper()
	var next atomic.Int64
	times := make([][]time.Duration, clients) // the latencies of each client's operations
	errs := make([]error, clients)
	var done sync.WaitGroup

	b.ResetTimer()
	start := time.Now()
	for c := range clients {
		done.Go(func() {
			for {
				n := int(next.Add(1)) - 1
				if n >= b.N {
					return
				}
				begin := time.Now()
				if errs[c] = do(c, n); errs[c] != nil {
					return
				}
				times[c] = append(times[c], time.Since(begin))
			}
		})
	}
	done.Wait()
	elapsed := time.Since(start)
	b.StopTimer()

	for c, err := range errs {
		if err != nil {
			b.Fatalf("client %d: %v", c, err)
		}
	}
	all := slices.Concat(times...)
	slices.Sort(all)
	p := pace{rate: float64(len(all)) / elapsed.Seconds(), p50: percentile(all, 50), p99: percentile(all, 99)}
	b.ReportMetric(p.rate, "ops/s")
	b.ReportMetric(micros(p.p50), "p50-µs")
	b.ReportMetric(micros(p.p99), "p99-µs")
	b.ReportMetric(0, "ns/op") // 0 hides this column, which is only the inverse of ops/s
	return p
}

// percentile returns the p-th percentile of sorted times.
func percentile(sorted []time.Duration, p int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)-1)*p/100]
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
