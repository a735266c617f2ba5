// Workloads: the cost model's constants and the user's changes.

package study

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tinykv/kv/node/tuning"
	"tinykv/kv/raftstore/transport"
	"tinykv/kv/sim"
	"tinykv/labs/study/request"
	"tinykv/raft"
)

// Round-trip times of typical networks.
const (
	rack          = 200 * time.Microsecond
	zones         = time.Millisecond
	cities        = 10 * time.Millisecond
	distantCities = 30 * time.Millisecond
)

// costs are rounded results from benchmarks of real stores. doc/optimizations/model.md lists their
// sources.
var costs = sim.Costs{
	Bandwidth: 600e6,
	Sync:      time.Millisecond,
	Request:   20 * time.Microsecond,
	Apply:     5 * time.Microsecond,
	Write:     10 * time.Microsecond,
	Frame:     5 * time.Microsecond,
	Message:   5 * time.Microsecond,
}

// A change modifies a workload.
type change = func(*sim.Workload)

// workload builds a single-region workload on stores configured as in tinykv serve, except that
// they don't hibernate. It then applies the changes in order.
func workload(op sim.Operation, clients int, roundTrip time.Duration, changes ...change) sim.Workload {
	w := sim.Workload{
		Costs:      costs,
		Operation:  op,
		Clients:    clients,
		Regions:    1,
		ValueBytes: 256,
		FrameBytes: transport.FrameBytes,
	}
	setStoreOptions(&w, tuning.Default())
	w.HibernateTicks = 0
	w.Raft.HeartbeatTicks = 2
	w.Raft.ReadMode = raft.ReadLease
	w.RoundTrip = roundTrip
	for _, change := range changes {
		change(&w)
	}
	return w
}

func either[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

// isFixed reports whether the user has turned an optimization on or off for all runs.
func isFixed(s request.Setting, name string) bool {
	return slices.Contains(s.With, name) || slices.Contains(s.Without, name)
}

// adjust applies the user's setting to a workload and derives the fields that depend on it.
func adjust(w sim.Workload, s request.Setting) sim.Workload {
	w.RoundTrip = cmp.Or(s.Network, w.RoundTrip)
	w.Sync = cmp.Or(s.Disk, w.Sync)
	w.Clients = cmp.Or(s.Clients, w.Clients)
	w.ValueBytes = cmp.Or(s.ValueBytes, w.ValueBytes)
	w.Stores = cmp.Or(s.Stores, w.Stores)
	if w.Operation == sim.OpGet {
		w.WritePercent = cmp.Or(s.Writes, w.WritePercent)
	}
	turn(&w, true, s.With...)
	turn(&w, false, s.Without...)

	// Without random pauses and sync times, clients and stores would run in lockstep, and
	// microsecond differences would determine the result.
	w.Think = cmp.Or(w.Think, w.RoundTrip)
	w.Jitter = w.Sync / 2
	w.HotKeys = 2 * w.Clients // keeps contention the same for any number of clients
	if w.Duration == 0 {
		w.Operations = max(minOperations, operationsPerClient*w.Clients)
	}
	return w
}

// The length of a run, and the limits that keep it within a few seconds and a gigabyte.
const (
	minOperations       = 48
	operationsPerClient = 12
	maxTransactors      = 64
	maxBytesInFlight    = 4 << 20
)

// maxBacklog is about one election timeout. Without batching, a leader's messages queue behind one
// sync per client. If they wait longer than this, the leader steps down, as does every later
// leader. Real syncs finish late, so the limit for real stores leaves a margin below the shortest
// election timeout.
const (
	maxBacklog     = 1300 * time.Millisecond
	maxRealBacklog = 800 * time.Millisecond
)

// checkWorkload returns an error if the user's setting produced a workload that can't run.
func checkWorkload(w *sim.Workload, isReal bool) error {
	backlog := either(isReal, maxRealBacklog, maxBacklog)
	transacts := w.Operation == sim.OpTransaction || w.Operation == sim.OpUpdate
	syncs := w.Operation != sim.OpGet || w.LogReads || w.WritePercent > 0
	switch {
	case w.Raft.DisableCheckQuorum && w.Raft.ReadMode == raft.ReadLease:
		return errors.New("leases need check-quorum: use both, or --without leases")
	case w.Replicas == 0 && w.Stores > maxReplicas:
		return fmt.Errorf("each store has a replica of every region here: use at most %d stores, or NAME=scale-out",
			maxReplicas)
	case w.Keys != sim.OwnKeys: // scale-out chooses its own clients and values
		return nil
	case transacts && w.Clients > maxTransactors:
		return fmt.Errorf("use at most %d clients for transactions", maxTransactors)
	case w.OneEventPerTurn && syncs && time.Duration(w.Clients)*w.Sync > backlog:
		return fmt.Errorf("without batching, queueing would exceed the election timeout and no leader would last: "+
			"use at most %d clients with a %v disk", backlog/w.Sync, w.Sync)
	case w.Clients*w.ValueBytes > maxBytesInFlight:
		return fmt.Errorf("use at most %d clients for values of %d bytes", maxBytesInFlight/w.ValueBytes, w.ValueBytes)
	}
	return nil
}

// describe returns a workload's setting, omitting the swept parameter.
func describe(w *sim.Workload, r *request.Request) string {
	var parts []string
	add := func(name string, value any) {
		if name != r.Sweep.Name {
			parts = append(parts, fmt.Sprint(name, " ", value))
		}
	}
	add("clients", w.Clients)
	if w.WritePercent > 0 {
		add("writes", fmt.Sprint(w.WritePercent, "%"))
	}
	add("value", w.ValueBytes)
	if w.Stores > 0 {
		add("stores", w.Stores)
	}
	// Real processes have a delay only if the user injects one.
	injected := either(r.Real, " injected", "")
	if w.RoundTrip > 0 {
		add("network", w.RoundTrip.String()+injected)
	}
	if w.Sync > 0 {
		add("disk", w.Sync.String()+injected)
	}
	return strings.Join(parts, ", ") + describeSwitches(r.Setting)
}

// describeSwitches returns the suffix of a description, such as "; without leases".
func describeSwitches(s request.Setting) (text string) {
	if len(s.With) > 0 {
		text += "; with " + strings.Join(s.With, ", ")
	}
	if len(s.Without) > 0 {
		text += "; without " + strings.Join(s.Without, ", ")
	}
	return text
}
