// Workloads: the cost model's constants and the user's changes.

package study

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tinykv/internal/load"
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
		Pattern:    load.Pattern{Clients: clients},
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

	w.LossPerMille = s.LossPerMille
	if s.SlowFollower > 0 { // store 1 leads, so the slow stores are the last ones
		w.SlowLinks = map[uint64]time.Duration{}
		for i := range uint64(cmp.Or(s.SlowFollowers, 1)) {
			w.SlowLinks[lastStore(&w)-i] = s.SlowFollower
		}
	}
	w.Jitter = w.Sync / 2     // otherwise the stores would run in lockstep
	w.HotKeys = 2 * w.Clients // keeps contention the same for any number of clients
	setLoad(&w, s)
	return w
}

func lastStore(w *sim.Workload) uint64 { return uint64(cmp.Or(w.Stores, usualReplicas)) }

// setLimits applies the user's window and batch size, unless their optimization is off. It must
// follow all switches, because turning an optimization on removes its limit.
func setLimits(w *sim.Workload, s request.Setting) {
	w.Raft.MaxInflightMessages = cmp.Or(w.Raft.MaxInflightMessages, s.Window)
	w.MaxTurnEvents = cmp.Or(w.MaxTurnEvents, s.Batch)
	if w.Rate > 0 {
		w.Clients = clientsInFlight(w)
	}
}

// checkWorkload returns an error if the user's setting produced a workload that can't run.
func checkWorkload(w *sim.Workload, isReal bool) error {
	switch {
	case w.Raft.DisableCheckQuorum && w.Raft.ReadMode == raft.ReadLease:
		return errors.New("leases need check-quorum: use both, or --without leases")
	case w.Replicas == 0 && w.Stores > maxReplicas:
		return fmt.Errorf("each store has a replica of every region here: use at most %d stores, or NAME=scale-out",
			maxReplicas)
	case w.SlowLinks[1] > 0:
		return fmt.Errorf("%d stores have only %d followers: use fewer --slow-followers, or more --stores",
			lastStore(w), lastStore(w)-1)
	case longestPath(w) > request.MaxNetwork:
		return fmt.Errorf("--network and --slow-follower must add up to at most %v", request.MaxNetwork)
	case w.Keys != sim.OwnKeys: // scale-out chooses its own clients and values
		return nil
	}
	return checkLoad(w, isReal)
}

// describe returns the setting of a workload that was adjusted to s, except for the omitted
// parameters.
func describe(w *sim.Workload, s request.Setting, isReal bool, omitted ...string) string {
	var parts []string
	add := func(name string, value any, applies bool) {
		if applies && !slices.Contains(omitted, name) {
			parts = append(parts, fmt.Sprint(name, " ", value))
		}
	}
	injected := either(isReal, " injected", "") // real processes have only the user's delays
	add("clients", w.Clients, w.Rate == 0)
	add("rate", fmt.Sprint(w.Rate, "/s"), w.Rate > 0)
	add("writes", fmt.Sprint(w.WritePercent, "%"), w.WritePercent > 0)
	add("value", w.ValueBytes, true)
	add("stores", w.Stores, w.Stores > 0)
	add("network", w.RoundTrip.String()+injected, w.RoundTrip > 0)
	add("disk", w.Sync.String()+injected, w.Sync > 0)
	add("window", s.Window, s.Window > 0)
	add("batch", s.Batch, s.Batch > 0)
	add("loss", fmt.Sprint(float64(s.LossPerMille)/10, "%"), s.Lossy)
	add("slow-follower", s.SlowFollower, s.SlowFollower > 0)
	add("slow-followers", s.SlowFollowers, s.SlowFollowers > 0)
	return strings.Join(parts, ", ") + describeSwitches(s)
}

// describe returns the setting that all points of the sweeps share.
func (l *lab) describe(w *sim.Workload) string {
	return describe(w, l.Setting, l.Real, l.Sweep.Name, l.Family.Name)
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
