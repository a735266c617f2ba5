// The experiments: a workload, a switch, and a prediction.

package study

import (
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// Experiment compares a workload without and with an optimization. Its page is
// doc/optimizations/NAME.md.
type Experiment struct {
	Name string
	What string // describes what the clients do, and what happens meanwhile

	Workload sim.Workload        // with the optimization
	Off      func(*sim.Workload) // turns the optimization off

	Better, Worse []Metric // the prediction: which metrics the optimization improves and worsens
}

// Round trips of typical networks.
const (
	rack   = 200 * time.Microsecond
	zones  = time.Millisecond
	cities = 10 * time.Millisecond
)

// workload returns a workload in one region, on stores that are configured as in kv serve. It then
// applies the changes in order. The functions below are such changes, or return one.
func workload(op sim.Operation, clients int, roundTrip time.Duration, changes ...func(*sim.Workload)) sim.Workload {
	w := sim.Workload{
		Costs: sim.Costs{
			RoundTrip: roundTrip,
			Sync:      time.Millisecond,
			Apply:     20 * time.Microsecond,
			Frame:     10 * time.Microsecond,
			Message:   2 * time.Microsecond,
		},
		Operation: op, Clients: clients, Regions: 1,
		Raft: raft.Config{HeartbeatTicks: 2, ReadMode: raft.ReadLease},
	}
	for _, change := range changes {
		change(&w)
	}
	return w
}

func regions(n int) func(*sim.Workload) { return func(w *sim.Workload) { w.Regions = n } }

func commit(mode percolator.Mode) func(*sim.Workload) {
	return func(w *sim.Workload) { w.Commit = mode }
}

func oneEventPerTurn(w *sim.Workload) { w.OneEventPerTurn = true }

func readIndex(w *sim.Workload) { w.Raft.ReadMode = raft.ReadQuorum }

// quiet makes clients call rarely, for two seconds, in one of 50 regions.
func quiet(w *sim.Workload) {
	w.Regions = 50
	w.Think = 200 * time.Millisecond
	w.Duration = 2 * time.Second
}

// faults makes a workload last six seconds, with these faults. Store 1 leads at first.
func faults(list ...sim.Decision) func(*sim.Workload) {
	return func(w *sim.Workload) {
		w.Faults = list
		w.Think = 20 * time.Millisecond
		w.Duration = 6 * time.Second
	}
}

// cut returns the fault that, after half a second, drops all messages from one store to another.
func cut(from, to uint64) sim.Decision {
	return sim.Decision{At: 500 * time.Millisecond, Verb: sim.VerbCut, Store: from, To: to}
}

// Further arguments for the function faults. The event heal ends all cuts, 4 seconds after they
// began.
var (
	heal          = sim.Decision{At: 4500 * time.Millisecond, Verb: sim.VerbHeal}
	transfer      = sim.Decision{At: 4 * time.Second, Verb: sim.VerbTransferLeader, Region: 1, Store: 1, To: 2}
	stopLeader    = sim.Decision{At: 4500 * time.Millisecond, Verb: sim.VerbStop, Store: 1}
	restartLeader = sim.Decision{At: 5 * time.Second, Verb: sim.VerbStart, Store: 1}
)

// Experiments are in the order of the guide, doc/optimizations/README.md.
var Experiments = []Experiment{
	{
		Name: "batched-proposals", What: "puts",
		Workload: workload(sim.OpPut, 64, zones),
		Off:      oneEventPerTurn,
		Better:   []Metric{Throughput, P50, Syncs},
	},
	{
		Name: "coalesced-appends", What: "puts",
		Workload: workload(sim.OpPut, 64, zones),
		Off:      func(w *sim.Workload) { w.Raft.EagerAppend = true },
		Better:   []Metric{Messages, Bytes},
	},
	{
		Name: "pipelining", What: "puts",
		Workload: workload(sim.OpPut, 64, cities),
		Off:      func(w *sim.Workload) { w.Raft.MaxInflightMessages = 1 },
		Better:   []Metric{P50, P99}, Worse: []Metric{Messages, Syncs},
	},
	{
		Name: "parallel-append", What: "puts",
		Workload: workload(sim.OpPut, 1, zones),
		Off:      func(w *sim.Workload) { w.Raft.SequentialAppend = true },
		Better:   []Metric{Throughput, P50},
	},
	{
		// With one client in each region there is nothing to batch within a region.
		Name: "group-commit", What: "puts in 24 regions",
		Workload: workload(sim.OpPut, 24, zones, regions(24)),
		Off:      oneEventPerTurn,
		Better:   []Metric{Throughput, P50, Syncs},
	},
	{
		Name: "lazy-commit", What: "puts",
		Workload: workload(sim.OpPut, 1, zones),
		Off:      func(w *sim.Workload) { w.Raft.EagerCommit = true },
		Better:   []Metric{Messages, Bytes},
	},
	{
		Name: "batched-apply", What: "puts",
		Workload: workload(sim.OpPut, 64, zones),
		Off:      func(w *sim.Workload) { w.Raft.MaxApplyBytes = 1 },
		Better:   []Metric{Throughput, DataWrites},
	},
	{
		Name: "async-apply", What: "puts (a simulated engine takes 1ms for a batch)",
		Workload: workload(sim.OpPut, 64, zones, func(w *sim.Workload) {
			w.AsyncApply = true
			w.Apply = time.Millisecond
			w.Sync = 100 * time.Microsecond
		}),
		Off:    func(w *sim.Workload) { w.AsyncApply = false },
		Better: []Metric{Throughput, P50}, Worse: []Metric{Messages, Syncs},
	},
	{
		Name: "async-log-writes", What: "puts",
		Workload: workload(sim.OpPut, 64, zones, func(w *sim.Workload) {
			w.AsyncLogWrites = true
			w.Sync = 5 * time.Millisecond
		}),
		Off:    func(w *sim.Workload) { w.AsyncLogWrites = false },
		Better: []Metric{Throughput, P50, P99}, Worse: []Metric{Messages},
	},
	{
		Name: "batched-read-index", What: "gets without leases",
		Workload: workload(sim.OpGet, 64, rack, readIndex),
		Off:      oneEventPerTurn,
		Better:   []Metric{Throughput, P50, Messages},
	},
	{
		Name: "leases", What: "gets",
		Workload: workload(sim.OpGet, 64, zones),
		Off:      readIndex,
		Better:   []Metric{Throughput, P50, Messages},
	},
	{
		// This workload has no leases, so that the leader's reads pass through the store's loop, as
		// the reads of a follower do. The simulator charges the time of a read only in that loop,
		// so a read with a lease would cost the leader nothing.
		Name: "follower-reads", What: "gets without leases, which keep a store busy",
		Workload: workload(sim.OpGet, 64, rack, readIndex, func(w *sim.Workload) {
			w.FollowerReads = true
			w.Read = 200 * time.Microsecond
		}),
		Off:    func(w *sim.Workload) { w.FollowerReads = false },
		Better: []Metric{Throughput, P50}, Worse: []Metric{Messages},
	},
	{
		Name: "pre-vote", What: "puts, while a follower is cut off for 4s and returns",
		Workload: workload(sim.OpPut, 1, zones, faults(cut(1, 3), cut(3, 1), cut(2, 3), cut(3, 2), heal)),
		Off:      func(w *sim.Workload) { w.Raft.DisablePreVote = true },
		Better:   []Metric{LongestPause},
	},
	{
		Name: "check-quorum", What: "puts, while the leader receives nothing from its followers for 4s",
		Workload: workload(sim.OpPut, 1, zones, readIndex, faults(cut(2, 1), cut(3, 1), heal)),
		Off:      func(w *sim.Workload) { w.Raft.DisableCheckQuorum = true },
		Better:   []Metric{LongestPause},
	},
	{
		Name: "rejection-hints", What: "puts, while a new leader needs a follower that has missed 4s",
		Workload: workload(sim.OpPut, 1, cities, faults(cut(1, 3), cut(2, 3), transfer, heal, stopLeader)),
		Off:      func(w *sim.Workload) { w.Raft.LinearBacktrack = true },
		Better:   []Metric{LongestPause, Messages},
	},
	{
		Name: "leadership-transfer", What: "puts, while the leader's store restarts",
		Workload: workload(sim.OpPut, 1, zones, faults(transfer, stopLeader, restartLeader)),
		Off:      faults(stopLeader, restartLeader),
		Better:   []Metric{LongestPause},
	},
	{
		Name: "hibernation", What: "ten puts a second, and 50 regions",
		Workload: workload(sim.OpPut, 1, zones, quiet, func(w *sim.Workload) { w.HibernateTicks = 30 }),
		Off:      func(w *sim.Workload) { w.HibernateTicks = 0 },
		Better:   []Metric{Messages, Bytes},
	},
	{
		Name: "coalesced-heartbeats", What: "ten puts a second, and 50 regions that stay awake",
		Workload: workload(sim.OpPut, 1, zones, quiet),
		Off:      func(w *sim.Workload) { w.OneMessagePerFrame = true },
		Better:   []Metric{Frames},
	},
	{
		Name: "async-commit", What: "transactions that write two keys in two regions",
		Workload: workload(sim.OpTransaction, 1, zones, regions(2), commit(percolator.AsyncCommit)),
		Off:      commit(percolator.TwoPhase),
		Better:   []Metric{Throughput, P50},
	},
	{
		Name: "one-phase-commit", What: "transactions that write one key",
		Workload: workload(sim.OpTransaction, 1, zones, commit(percolator.OnePhase)),
		Off:      commit(percolator.TwoPhase),
		Better:   []Metric{P50, Messages, Syncs, Entries},
	},
}
