// Workloads in virtual time.

package budget

import (
	"testing"
	"time"

	"tinykv/internal/load"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// Workload returns a workload of ten operations per client, in one region and without leases. A
// sync takes 1 ms, and other work takes no time. Before each operation, a client waits up to one
// round trip so that the clients don't all call at the same instant.
func Workload(op sim.Operation, clients int, roundTrip time.Duration) sim.Workload {
	return sim.Workload{
		Costs:     sim.Costs{RoundTrip: roundTrip, Sync: time.Millisecond},
		Operation: op,
		Regions:   1,
		Pattern:   load.Pattern{Clients: clients, Operations: 10 * clients, Think: roundTrip},
		Raft:      raft.Config{HeartbeatTicks: 2},

		// Messages arrive one at a time, so only the student's code can batch them.
		OneMessagePerFrame: true,
	}
}

// Result is the result of a workload.
type Result struct{ sim.Measurement }

// Measure runs a workload. It fails the test if the cluster violates one of package sim's
// invariants.
func Measure(t testing.TB, w sim.Workload) Result {
	t.Helper()
	m, err := sim.Measure(w)
	if err != nil {
		t.Fatalf("The cluster failed, so there is nothing to measure: %v\nGet the non-budget tests passing first.",
			err)
	}
	return Result{m}
}

// Millis returns a latency percentile in milliseconds; 50 is the median.
func (r Result) Millis(percentile int) float64 {
	return float64(load.Percentile(r.Latencies, percentile)) / float64(time.Millisecond)
}
