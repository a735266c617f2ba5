// What clients observe, and its statistics.

package load

import (
	"slices"
	"time"
)

// Sample is one request, including its retries.
type Sample struct {
	Number   int           // counts the requests of all clients, from 0
	Start    time.Duration // when it was due, counted from the start of the load
	Latency  time.Duration // if it has no answer: how long it had waited when the run ended
	Answered bool
}

// Latencies returns the samples' latencies in ascending order. It includes those without an answer,
// because leaving out the slowest requests would flatter the percentiles.
func Latencies(samples []Sample) []time.Duration {
	latencies := make([]time.Duration, len(samples))
	for i, s := range samples {
		latencies[i] = s.Latency
	}
	slices.Sort(latencies)
	return latencies
}

// Percentile returns the p-th percentile of sorted latencies, or 0 if there are none.
func Percentile(sorted []time.Duration, p int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)-1)*p/100]
}

// Answered returns the number of samples that have an answer.
func Answered(samples []Sample) (n int) {
	for _, s := range samples {
		if s.Answered {
			n++
		}
	}
	return n
}

// Sustained returns how many requests per second an open loop's cluster served. That is the rate if
// the cluster kept up, and its capacity otherwise. The samples must be in order of arrival.
//
// Dividing by the length of the run would count the last request's latency as lost throughput. So
// Sustained measures how fast the responses fall behind the arrivals: it skips the first fifth of
// the run and compares the lowest lag in the two halves of the rest. A stall raises the lag for a
// while, but only a queue that never drains raises its minimum.
func Sustained(samples []Sample, rate int) float64 {
	ends := make([]time.Duration, len(samples))
	for i, s := range samples {
		ends[i] = s.Start + s.Latency
	}
	slices.Sort(ends)
	n := len(samples)
	// Behind a deep backlog, responses come in waves, so the run's length is the better measure.
	isSwamped := Percentile(Latencies(samples), 50) > time.Duration(n)*time.Second/time.Duration(2*rate)
	if answered := Answered(samples); answered < n || isSwamped {
		return float64(answered) / ends[n-1].Seconds()
	}
	lowestLag := func(from, to int) time.Duration {
		lowest := ends[n-1]
		for i := from; i < to; i++ {
			lowest = min(lowest, ends[i]-samples[i].Start)
		}
		return lowest
	}
	half := 2 * n / 5
	growth := lowestLag(n-half, n) - lowestLag(n-2*half, n-half)
	if growth <= 0 {
		return float64(rate)
	}
	return float64(half) / (float64(half)/float64(rate) + growth.Seconds())
}
