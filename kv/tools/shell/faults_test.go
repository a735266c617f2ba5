// Tests for how the health report describes faults injected by the user.

package shell

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/kv/client"
	"tinykv/scheduler/cluster"
)

// running returns a healthy store that leads the given regions.
func running(id uint64, leads ...uint64) Process {
	p := Process{Store: id, PID: 100, State: "alive"}
	for _, r := range leads {
		p.Regions = append(p.Regions, ProcessRegion{ID: r, Leader: id})
	}
	return p
}

func TestEachFaultNamesTheCommandThatUndoesIt(t *testing.T) {
	stores := []Process{{Store: 1, State: "killed"}, {Store: 2, PID: 100, State: "paused", Cut: true}, running(3)}
	assert.Equal(t, "critical: store 1: its process isn't running; to undo that, run restart 1\n"+
		"critical: store 2: its process is paused; to undo that, run resume 2\n"+
		"critical: store 2: it is cut off from the other stores; to undo that, run heal 2",
		WithCommandPrefix(ExplainFaults(nil, stores), "").String())
}

func TestUnansweredCommandNamesTheRepairInsteadOfQuotingGRPC(t *testing.T) {
	m := newMemoryCluster()
	m.failed = errors.New(`get "a": context deadline exceeded, last error: RawGet: rpc error: code = Unavailable`)
	s := New(Options{KV: func(string) KV { return m }, Processes: &fakeProcesses{}})
	err := s.RunLine(t.Context(), "get a")
	assert.EqualError(t, err,
		`get "a": context deadline exceeded, no response; not all stores are working: run restart 3`)
	assert.ErrorIs(t, err, m.failed)
}

// A leader without a majority may give up on a write just before the client does.
func TestUndeterminedWriteNamesTheRepair(t *testing.T) {
	m := newMemoryCluster()
	m.failed = client.ErrUndetermined
	s := New(Options{KV: func(string) KV { return m }, Processes: &fakeProcesses{}})
	assert.EqualError(t, s.RunLine(t.Context(), "put a 1"),
		client.ErrUndetermined.Error()+"; not all stores are working: run restart 3")
}

// Looking for faults may wait for a paused store, which would delay ctrl-C.
func TestInterruptedWriteNamesNoRepair(t *testing.T) {
	m := newMemoryCluster()
	m.failed = errors.Join(client.ErrUndetermined, context.Canceled)
	s := New(Options{KV: func(string) KV { return m }, Processes: &fakeProcesses{}})
	assert.EqualError(t, s.RunLine(t.Context(), "put a 1"), m.failed.Error())
}

func TestQuorumLossSpeaksOfNoLeaderAndNoMove(t *testing.T) {
	stores := []Process{{Store: 1, State: "killed"}, {Store: 2, State: "killed"}, running(3)}
	health := cluster.Health{
		{Kind: cluster.Disconnected, Store: 1},
		{Kind: cluster.DownPeer, Store: 2, Regions: []uint64{7}},
		{Kind: cluster.OfflinePeer, Store: 3, Regions: []uint64{7}, Remedy: "the scheduler will move it"},
		{Kind: cluster.NoMajority, Critical: true, Regions: []uint64{8}, What: "no majority", Remedy: "start them"},
	}
	assert.Equal(t, "critical: region 8: no majority; run restart 1, and restart 2",
		WithCommandPrefix(ExplainFaults(health, stores), "")[2:].String())
}

func TestProblemsThatNoFaultExplainsStay(t *testing.T) {
	stores := []Process{{Store: 1, State: "killed"}, running(2), running(3, 7)}
	health := cluster.Health{
		{Kind: cluster.OfflinePeer, Store: 2, Regions: []uint64{7}, What: "drained", Remedy: "tinykv shell undrain 2"},
	}
	assert.Equal(t, "warning: region 7: drained; undrain 2",
		WithCommandPrefix(ExplainFaults(health, stores), "")[1:].String())
}
