// Measurements under arrivals, loss and delay, compared with what theory predicts.

package sim_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/load"
	"tinykv/kv/sim"
)

// arrivingPuts returns a workload of 200 puts that arrive at a rate. A put takes 21 ms.
func arrivingPuts(rate int) sim.Workload {
	w := onePut()
	w.Pattern = load.Pattern{Clients: 200, Rate: rate, Operations: 200, Grace: 3 * time.Second}
	return w
}

func measure(t *testing.T, w sim.Workload) sim.Measurement {
	t.Helper()
	m, err := sim.Measure(w)
	require.NoError(t, err)
	return m
}

func percentile(t *testing.T, w sim.Workload, p int) time.Duration {
	t.Helper()
	return load.Percentile(load.Latencies(measure(t, w).Samples), p)
}

func TestAtLowLoadBothLoopsHaveTheSameMedian(t *testing.T) {
	closed := onePut()
	closed.Operations = 200
	assert.Equal(t, percentile(t, closed, 50), percentile(t, arrivingPuts(20), 50))
}

// The only client needs 21 ms per put, so the last put is answered after about 200 times that.
func TestLatencyIncludesTheWaitForAFreeClient(t *testing.T) {
	w := arrivingPuts(100)
	w.Clients = 1
	m := measure(t, w)
	last := m.Samples[199]
	assert.InEpsilon(t, 200*21*time.Millisecond, last.Start+last.Latency, 0.02)
	assert.InEpsilon(t, 1/0.021, load.Sustained(m.Samples, w.Rate), 0.05)
}

// Each sync takes 1 ms and covers at most MaxTurnEvents puts.
func TestOverloadedClusterSustainsOneBatchPerSync(t *testing.T) {
	for _, batch := range []int{1, 4} {
		w := arrivingPuts(20_000)
		w.RoundTrip, w.MaxTurnEvents = time.Millisecond, batch
		w.Clients, w.Operations = 32, 1000
		assert.InEpsilon(t, 1000*batch, load.Sustained(measure(t, w).Samples, w.Rate), 0.25, "batch %d", batch)
	}
}

func TestTotalLossCommitsNothing(t *testing.T) {
	loseAll := []sim.Decision{{Verb: sim.VerbNetwork, Keys: []int{1000, 0, 0}}}
	for name, change := range map[string]func(*sim.Workload){
		"as a cost":        func(w *sim.Workload) { w.LossPerMille = 1000 },
		"as a fault":       func(w *sim.Workload) { w.Faults = loseAll },
		"with few clients": func(w *sim.Workload) { w.LossPerMille, w.Clients = 1000, 2 },
		"in a closed loop": func(w *sim.Workload) { w.LossPerMille, w.Rate = 1000, 0 },
		"of transactions":  func(w *sim.Workload) { w.LossPerMille, w.Operation = 1000, sim.OpTransaction },
	} {
		w := arrivingPuts(1000)
		change(&w)
		m := measure(t, w)
		assert.Len(t, m.Samples, 200, name)
		assert.Zero(t, load.Answered(m.Samples), name)
	}
}

func TestLossLengthensTheTailBeforeTheMedian(t *testing.T) {
	w := arrivingPuts(20)
	w.LossPerMille = 100
	assert.Equal(t, 21*time.Millisecond, percentile(t, w, 50))
	assert.Greater(t, percentile(t, w, 99), 42*time.Millisecond)
}

func TestOnlyASlowMajorityDelaysAPut(t *testing.T) {
	const slow = 50 * time.Millisecond
	const usual = 21 * time.Millisecond
	for slowStores, want := range []time.Duration{usual, usual, usual + slow} {
		asCost, asFault := onePut(), onePut()
		asCost.SlowLinks = map[uint64]time.Duration{}
		asFault.Think = time.Microsecond // the faults come first
		for i := range uint64(slowStores) {
			asCost.SlowLinks[2+i] = slow
			asFault.Faults = append(asFault.Faults, sim.Decision{Verb: sim.VerbDelay, Store: 1, To: 2 + i, For: slow})
		}
		assert.Equal(t, want, percentile(t, asCost, 50), "%d slow followers", slowStores)
		assert.Equal(t, want, percentile(t, asFault, 50), "%d delayed links", slowStores)
	}
}

func TestMeasurementRefusesWhatItWouldIgnore(t *testing.T) {
	faults := func(list ...sim.Decision) func(*sim.Workload) {
		return func(w *sim.Workload) { w.Faults = list }
	}
	for want, change := range map[string]func(*sim.Workload){
		"either Rate or Think": func(w *sim.Workload) { w.Rate, w.Think = 1, 1 },
		"set Grace":            func(w *sim.Workload) { w.Rate = 1 },
		"has Starts":           func(w *sim.Workload) { w.Starts = []time.Duration{0} },
		"only OpGet":           func(w *sim.Workload) { w.WritePercent = 10 },
		"remove Replicas":      func(w *sim.Workload) { w.Replicas, w.OneLeader = 2, true },
		"use stores 1 to 3":    func(w *sim.Workload) { w.SlowDisks = map[uint64]int{4: 2} },
		"inject fault 1":       faults(sim.Decision{Verb: sim.VerbNetwork, Keys: []int{0, 10, 0}}),
		"inject fault 2":       faults(sim.Decision{Verb: sim.VerbHeal}, sim.Decision{Verb: sim.VerbDrift, Store: 1}),
		"order the faults":     faults(sim.Decision{At: 1, Verb: sim.VerbHeal}, sim.Decision{Verb: sim.VerbHeal}),
		"ended before":         faults(sim.Decision{At: time.Hour, Verb: sim.VerbHeal}),
		"was impossible":       faults(sim.Decision{Verb: sim.VerbCrash, Store: 9}),
	} {
		w := onePut()
		change(&w)
		_, err := sim.Measure(w)
		assert.ErrorContains(t, err, want)
	}
}
