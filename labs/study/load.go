// The load of a workload: which loop it uses, how long it runs, and the limits that keep a run
// within a few seconds and a gigabyte.

package study

import (
	"cmp"
	"fmt"
	"time"

	"tinykv/kv/sim"
	"tinykv/labs/study/request"
)

// The length of a closed loop, and its limits.
const (
	minOperations       = 600 // enough for a p99
	minTransactions     = 48  // each takes about ten times as long to simulate as a put
	operationsPerClient = 12
	maxTransactors      = 64
	maxBytesInFlight    = 4 << 20
)

// An open loop has minArrivals requests, unless they take longer than slowRun to arrive. It also
// lasts for latenciesInARun times the latency of a put, so that a growing queue stands out.
const (
	minArrivals     = 1000
	slowRun         = 10 * time.Second
	latenciesInARun = 15

	maxArrivals     = 50_000
	maxArrivalBytes = 64 << 20
	maxInFlight     = 4096
)

// The rates of experiments with a fault and of runs with loss, unless the user chooses the load.
const (
	faultRate = 100
	lossRate  = 500 // with the default disk, even stores without batching keep up
)

// During an outage, all waiting requests are retried, so a run with a fault has lower limits.
const maxFaultRate, maxFaultClients = 500, 16

// How long a run waits for its last responses. Both are longer than an election.
const grace, faultGrace = 3 * time.Second, 10 * time.Second

// faultThink is the longest pause of a closed-loop client in an experiment with a fault.
const faultThink = 20 * time.Millisecond

// maxBacklog is about one election timeout. Without batching, a leader's messages queue behind one
// sync per client. If they wait longer than this, the leader steps down, as does every later
// leader. Real syncs finish late, so the limit for real stores leaves a margin below the shortest
// election timeout.
const (
	maxBacklog     = 1300 * time.Millisecond
	maxRealBacklog = 800 * time.Millisecond
)

func transacts(w *sim.Workload) bool {
	return w.Operation == sim.OpTransaction || w.Operation == sim.OpUpdate
}

// appends reports whether a workload's requests add entries to the log.
func appends(w *sim.Workload) bool {
	return w.Operation != sim.OpGet || w.LogReads || w.WritePercent > 0
}

// setLoad chooses a workload's loop and length. A closed loop would hide the stalls that faults and
// loss cause, so such runs have arrivals unless the user asks for clients.
func setLoad(w *sim.Workload, s request.Setting) {
	hasFaults := len(w.Faults) > 0
	w.Rate = s.Rate
	if s.Clients == 0 && (hasFaults || s.Lossy) {
		w.Rate = cmp.Or(s.Rate, either(hasFaults, faultRate, lossRate))
	}
	if w.Rate > 0 || hasFaults || s.Lossy {
		w.Grace = either(hasFaults, faultGrace, grace)
	}
	if w.Rate == 0 {
		// Without random pauses, the clients would run in lockstep, and microsecond differences
		// would determine the result.
		w.Think = cmp.Or(w.Think, either(hasFaults, faultThink, w.RoundTrip))
	}

	// Among puts, the gets alone need enough samples for a p99, unless that takes too many puts.
	forP99 := minSamplesForP99*100/max(100-w.WritePercent, 20) + 1
	switch {
	case hasFaults && w.Rate > 0 && arrivalsIn(slowRun, w.Rate) >= forP99:
		w.Duration = max(w.Duration, time.Duration((forP99+w.Rate-1)/w.Rate)*time.Second)
	case w.Duration > 0: // the experiment has chosen its length
	case w.Rate > 0:
		enough := either(transacts(w), minSamplesForP99, max(minArrivals, forP99))
		w.Operations = max(min(enough, arrivalsIn(slowRun, w.Rate)), arrivalsIn(shortestRun(w), w.Rate))
	default:
		enough := either(transacts(w), minTransactions, max(minOperations, forP99))
		w.Operations = max(enough, operationsPerClient*w.Clients)
	}
}

func arrivalsIn(d time.Duration, rate int) int { return int(d * time.Duration(rate) / time.Second) }

// shortestRun returns the minimum length of an open loop. With loss, a request may have to wait for
// the next heartbeat, so the run spans several.
func shortestRun(w *sim.Workload) time.Duration {
	return max(latenciesInARun*(longestPath(w)+w.RoundTrip+w.Sync), either(w.LossPerMille > 0, time.Second, 0))
}

// longestPath returns the round-trip time to the slowest store.
func longestPath(w *sim.Workload) time.Duration { return w.RoundTrip + w.SlowLinks[lastStore(w)] }

// clientsInFlight returns how many requests an open loop may have in flight. Further arrivals wait
// for a free client, and that wait counts towards their latency. The number is large, so that the
// cluster limits the throughput, but not so large that the backlog deposes the leader.
func clientsInFlight(w *sim.Workload) int {
	n := min(either(w.Operation == sim.OpUpdate, maxTransactors, maxInFlight), maxBytesInFlight/w.ValueBytes)
	if w.MaxTurnEvents > 0 && appends(w) {
		queued := maxRealBacklog / 2 / max(w.Sync, time.Millisecond)
		inNetwork := (w.RoundTrip + longestPath(w)) / cmp.Or(w.Sync, time.Millisecond)
		turns := int(queued + inNetwork)
		n = min(n, turns*w.MaxTurnEvents/either(transacts(w), 2*w.Regions, 1))
	}
	return n
}

// checkLoad returns an error if a workload's load exceeds a limit.
func checkLoad(w *sim.Workload, isReal bool) error {
	hasFaults := len(w.Faults) > 0
	backlog := either(isReal, maxRealBacklog, maxBacklog) * time.Duration(w.MaxTurnEvents)
	arrivals := min(maxArrivals/either(transacts(w), 10, 1), maxArrivalBytes/max(1, w.ValueBytes))
	switch {
	case w.Rate > 0 && hasFaults:
		if most := min(maxFaultRate, arrivals/int(w.Duration.Seconds())); w.Rate > most {
			return fmt.Errorf("with a fault and values of this size, use a rate of at most %d", most)
		}
	case w.Rate > 0:
		if w.Operations > arrivals {
			return fmt.Errorf("a run would need too many requests: with these delays and values, use a rate of at "+
				"most %d", time.Duration(arrivals)*time.Second/shortestRun(w))
		}
	case hasFaults && w.Clients > maxFaultClients:
		return fmt.Errorf("use at most %d clients with a fault, or --rate", maxFaultClients)
	case transacts(w) && w.Clients > maxTransactors:
		return fmt.Errorf("use at most %d clients for transactions", maxTransactors)
	case backlog > 0 && appends(w) && time.Duration(w.Clients)*w.Sync > backlog:
		return fmt.Errorf("with little or no batching, queueing would exceed the election timeout and no leader "+
			"would last: use at most %d clients with a %v disk", backlog/w.Sync, w.Sync)
	case w.Clients*w.ValueBytes > maxBytesInFlight:
		return fmt.Errorf("use at most %d clients for values of %d bytes", maxBytesInFlight/w.ValueBytes, w.ValueBytes)
	}
	return nil
}
