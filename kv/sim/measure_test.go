package sim_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/sim"
)

// onePut returns a workload of a single put on three stores.
func onePut() sim.Workload {
	return sim.Workload{
		Costs:      sim.Costs{RoundTrip: 10 * time.Millisecond, Sync: time.Millisecond},
		Regions:    1,
		Clients:    1,
		Operations: 1,
	}
}

// One round trip is between the client and the leader, and one between the leader and its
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
