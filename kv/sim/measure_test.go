package sim_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/load"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// onePut returns a workload with a single put on three stores.
func onePut() sim.Workload {
	return sim.Workload{
		Costs:   sim.Costs{RoundTrip: 10 * time.Millisecond, Sync: time.Millisecond},
		Pattern: load.Pattern{Clients: 1, Operations: 1},
		Regions: 1,
	}
}

// There is one round trip between the client and the leader, and one between the leader and its
// followers. The 4 messages are an append to each follower and its response. Each store syncs once.
func TestMeasuredPutTakesTwoRoundTripsAndOneSync(t *testing.T) {
	m, err := sim.Measure(onePut())
	require.NoError(t, err)
	assert.Equal(t, []time.Duration{21 * time.Millisecond}, m.Latencies)
	assert.Equal(t, 4, m.Messages)
	assert.Equal(t, 3, m.LogSyncs)
}

func TestMeasurementWithoutAQuorumFails(t *testing.T) {
	for _, op := range []sim.Operation{sim.OpPut, sim.OpTransaction} {
		w := onePut()
		w.Operation = op
		w.Faults = []sim.Decision{{Verb: sim.VerbCrash, Store: 2}, {Verb: sim.VerbCrash, Store: 3}}
		_, err := sim.Measure(w)
		assert.ErrorContains(t, err, "no operation has succeeded")
	}
}

func TestBreakdownFollowsTheRequest(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		change func(*sim.Workload)
		want   sim.Breakdown
	}{
		"the network hides the leader's sync": {
			func(w *sim.Workload) { w.Apply = 3 * ms },
			sim.Breakdown{Network: 20 * ms, Sync: ms, Apply: 3 * ms},
		},
		"two syncs in a row": {
			func(w *sim.Workload) { w.Raft.SequentialAppend = true },
			sim.Breakdown{Network: 20 * ms, Sync: 2 * ms},
		},
		"work in the background": {
			func(w *sim.Workload) {
				w.AsyncApply, w.AsyncLogWrites = true, true
				w.Apply, w.Write = 3*ms, 2*ms
			},
			sim.Breakdown{Network: 20 * ms, Sync: ms, Apply: 5 * ms},
		},
		"the faster follower counts": {
			func(w *sim.Workload) { w.SlowDisks = map[uint64]int{2: 7, 3: 4} },
			sim.Breakdown{Network: 20 * ms, Sync: 4 * ms},
		},
		"the second follower of four counts": {
			func(w *sim.Workload) { w.Stores, w.SlowDisks = 5, map[uint64]int{2: 7, 3: 4, 4: 9} },
			sim.Breakdown{Network: 20 * ms, Sync: 4 * ms},
		},
		"a read through the log": {
			func(w *sim.Workload) { w.Operation, w.LogReads = sim.OpGet, true },
			sim.Breakdown{Network: 20 * ms, Sync: ms},
		},
		"a follower read without a lease": {
			func(w *sim.Workload) {
				w.Operation, w.FollowerReads = sim.OpGet, true
				w.Request = ms
			},
			sim.Breakdown{Network: 30 * ms, Queue: ms},
		},
	} {
		w := onePut()
		w.Record = true
		c.change(&w)
		m, err := sim.Measure(w)
		require.NoError(t, err)
		assert.Equal(t, c.want, m.Traces[0].Breakdown, name)
	}
}

// Each store leads a region, and each client writes to another one.
func TestBreakdownFollowsARequestInEachRegion(t *testing.T) {
	const ms = time.Millisecond
	w := onePut()
	w.Regions = 3
	w.Record = true
	w.Apply = 3 * ms
	w.Pattern = load.Pattern{Clients: 3}
	w.Starts = []time.Duration{0, 100 * ms, 200 * ms, 300 * ms}
	m, err := sim.Measure(w)
	require.NoError(t, err)
	require.Len(t, m.Traces, 4)
	for n, trace := range m.Traces {
		assert.Equal(t, sim.Trace{Breakdown: sim.Breakdown{Network: 20 * ms, Sync: ms, Apply: 3 * ms}, Attempts: 1},
			trace, "request %d", n)
	}
}

func TestMixedWorkloadHasItsShareOfPuts(t *testing.T) {
	for _, percent := range []int{1, 10, 33, 99} {
		w := onePut()
		w.Operation, w.WritePercent = sim.OpGet, percent
		w.Operations = 100
		m, err := sim.Measure(w)
		require.NoError(t, err)
		assert.Equal(t, percent, m.Writes)
		assert.Equal(t, 100-percent, m.Reads)
	}
}

// Each get occupies one of the leader's resources for 1 ms, so concurrent clients don't help.
func TestStoreSaturates(t *testing.T) {
	for name, costs := range map[string]sim.Costs{
		"CPU":       {RoundTrip: 10 * time.Millisecond, Request: time.Millisecond},
		"bandwidth": {RoundTrip: 10 * time.Millisecond, Bandwidth: 1e6},
	} {
		m, err := sim.Measure(sim.Workload{
			Costs: costs, Regions: 1, Raft: raft.Config{ReadMode: raft.ReadLease},
			Operation: sim.OpGet, ValueBytes: 1000, Pattern: load.Pattern{Clients: 100, Operations: 100},
		})
		require.NoError(t, err)
		assert.Equal(t, 110*time.Millisecond, m.Elapsed, name)
	}
}

// Peer ids and keys need more digits here than in any run with faults.
func TestPutInALargeClusterReachesOnlyTheReplicasOfItsRegion(t *testing.T) {
	w := onePut()
	w.Stores = 110
	w.Regions = 110
	w.Replicas = 3
	w.Keys = sim.Uniform
	m, err := sim.Measure(w)
	require.NoError(t, err)
	assert.Equal(t, []time.Duration{21 * time.Millisecond}, m.Latencies)
	assert.Equal(t, 3, m.LogSyncs)
}

// Each of the 20 stores leads one region, and a single client issues 1000 gets.
func TestDistributionDecidesTheLoadOfTheBusiestStore(t *testing.T) {
	for keys, want := range map[sim.Distribution]struct{ least, most int }{
		sim.Uniform:   {51, 75}, // exactly 50 would mean that the keys are not random
		sim.Skewed:    {85, 200},
		sim.Ascending: {1000, 1000},
	} {
		m, err := sim.Measure(sim.Workload{
			Costs: sim.Costs{RoundTrip: time.Microsecond}, Raft: raft.Config{ReadMode: raft.ReadLease},
			Stores: 20, Regions: 20, Replicas: 3,
			Operation: sim.OpGet, Keys: keys, Pattern: load.Pattern{Clients: 1, Operations: 1000},
		})
		require.NoError(t, err)
		assert.GreaterOrEqual(t, m.MostRequests, want.least, keys)
		assert.LessOrEqual(t, m.MostRequests, want.most, keys)
	}
}

// Store n is n times 10 ms away from store 1. The third of five stores completes the quorum.
func TestPutWaitsForTheNearestQuorum(t *testing.T) {
	w := onePut()
	w.Stores = 5
	w.RoundTrip = 50 * time.Millisecond
	w.RoundTrips = func(a, b uint64) time.Duration { return time.Duration(max(a, b)) * 10 * time.Millisecond }
	m, err := sim.Measure(w)
	require.NoError(t, err)
	assert.Equal(t, []time.Duration{(10 + 30 + 1) * time.Millisecond}, m.Latencies)
}
