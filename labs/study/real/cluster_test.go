package main

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/load"
	"tinykv/kv/client"
	"tinykv/kv/node"
	"tinykv/kv/sim"
	"tinykv/labs/study"
	"tinykv/labs/study/request"
	"tinykv/scheduler/server"
)

func TestSidesOfAnExperimentWithoutASimulationDiffer(t *testing.T) {
	for _, e := range []study.Experiment{segmentedLog, requestBatching} {
		off, on := e.Variants(request.Setting{})
		assert.Equal(t, append(storeFlags(&on), "--without="+e.Name), storeFlags(&off))
	}
}

// One in-process store stands in for the cluster, so the test doesn't need a server binary.
func TestLoadReadsTheCountersOfAStore(t *testing.T) {
	const anyPort = "127.0.0.1:0"
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	lis, err := net.Listen("tcp", anyPort)
	require.NoError(t, err)
	schedulers := []string{lis.Addr().String()}
	scheduler, err := server.New(ctx, server.Options{Member: server.NewMemory("http://" + schedulers[0])})
	require.NoError(t, err)
	go func() { _ = scheduler.Serve(lis) }()
	defer scheduler.Close(ctx)
	store, err := node.Start(ctx, node.Config{
		DataDir:      t.TempDir(),
		Addr:         anyPort,
		StatusAddr:   anyPort,
		Schedulers:   schedulers,
		TickInterval: 10 * time.Millisecond,
	})
	require.NoError(t, err)
	defer store.Close(ctx)
	c, err := client.New(client.Options{Scheduler: schedulers})
	require.NoError(t, err)
	defer c.Close()

	l := &clients{Workload: &sim.Workload{Regions: 2, ValueBytes: 8, HotKeys: 1}, client: c}
	l.Pattern = load.Pattern{Clients: 1}
	require.NoError(t, l.prepare(ctx, []uint64{store.StoreID()}))
	for _, op := range []sim.Operation{sim.OpGet, sim.OpPut, sim.OpTransaction, sim.OpUpdate} {
		l.Operation = op
		run, err := l.measure(ctx, 0) // even with zero duration, the client completes one operation
		require.NoError(t, err)
		got := run.Figures
		assert.Positive(t, got[study.Throughput])
		assert.Positive(t, got[study.Requests])
		if l.Operation != sim.OpGet {
			assert.Positive(t, got[study.Syncs])
		}
	}

	l.Operation = sim.OpPut
	l.Pattern = load.Pattern{Clients: 4, Rate: 1000, Operations: 20, Grace: time.Minute}
	run, err := l.measure(ctx, 0)
	require.NoError(t, err)
	assert.Equal(t, 20, load.Answered(run.Samples))
}
