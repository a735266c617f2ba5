package main

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
	"tinykv/kv/node"
	"tinykv/kv/sim"
	"tinykv/labs/study"
	"tinykv/labs/study/request"
	"tinykv/scheduler/server"
)

// The two workloads of an experiment must give the stores or the client different settings.
// Otherwise the experiment would compare a cluster with itself. And tinykv serve must know each
// name after --without, or the stores would not start.
func TestEachExperimentHasASwitchInRealStores(t *testing.T) {
	settings := func(w *sim.Workload) []any {
		flags := serveFlags(w)
		slices.Sort(flags)
		return []any{flags, w.FollowerReads, w.LogReads, w.Commit}
	}
	for _, e := range realMode().Experiments {
		if e.Name == separation.Name || e.Name == segmentedLog.Name {
			continue // these two are not switched by the workload
		}
		off, on := e.Variants(request.Setting{})
		assert.NotEqual(t, settings(&off.Workload), settings(&on.Workload), e.Name)
		for _, flag := range serveFlags(&off.Workload) {
			if name, ok := strings.CutPrefix(flag, "--without="); ok {
				assert.Contains(t, strings.Split(node.Optimizations(), ", "), name)
			}
		}
	}
}

// One store in this process stands for the cluster, so the test needs no binary of the server.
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

	l := &load{Workload: &sim.Workload{Regions: 2, Clients: 1, ValueBytes: 8, HotKeys: 1}, client: c}
	require.NoError(t, l.prepare(ctx))
	for _, op := range []sim.Operation{sim.OpGet, sim.OpPut, sim.OpTransaction, sim.OpUpdate} {
		l.Operation = op
		got, err := l.measure(ctx, 0) // even with no time, the client finishes one operation
		require.NoError(t, err)
		assert.Positive(t, got[study.Throughput])
		if l.Operation != sim.OpGet {
			assert.Positive(t, got[study.Syncs])
		}
	}
}
