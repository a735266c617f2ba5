// The experiments: a workload, a switch, and a prediction.

package study

import (
	"cmp"
	"time"

	"tinykv/kv/client/percolator"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// Experiment compares a workload with and without an optimization. Its page is
// doc/optimizations/NAME.md.
type Experiment struct {
	Name       string
	AlsoCalled []string // its names in articles by TiKV and others; NAME= accepts them too
	What       string   // describes what the clients do and what happens meanwhile
	Assumes    string   // what only the simulator can set up; may be empty

	Workload sim.Workload
	Switch   string // the optimization's name in package tuning or in switches; default: Name
	Off      change // turns off an optimization that has no switch
	Longer   int    // scales the operation count where noise would hide a small gain; default 1

	Better, Worse []Metric // the prediction: which metrics the optimization improves and worsens
	Shown         []Metric // additional metrics for the table

	Sketch Sketch
	Sweep  string // the sweep on the experiment's page; empty if no parameter affects the gain
}

func (e *Experiment) switchName() string { return cmp.Or(e.Switch, e.Name) }

// The sweeps used on the pages.
const (
	byClients = "clients=1,4,16,64,256"
	byRate    = "rate=250,500,2000,8000,32000,64000"
	byNetwork = "network=200us,1ms,5ms,30ms"
	byDisk    = "disk=100us,500us,2ms,10ms"
)

// at converts milliseconds to durations.
func at(millis ...float64) (times []time.Duration) {
	for _, ms := range millis {
		times = append(times, time.Duration(ms*float64(time.Millisecond)))
	}
	return times
}

func lasting(d time.Duration) change { return func(w *sim.Workload) { w.Duration = d } }

func regions(n int) change { return func(w *sim.Workload) { w.Regions = n } }

func commit(mode percolator.Mode) change {
	return func(w *sim.Workload) { w.Commit = mode }
}

func writes(percent int) change { return func(w *sim.Workload) { w.WritePercent = percent } }

func readIndex(w *sim.Workload) { w.Raft.ReadMode = raft.ReadQuorum }

// quiet makes clients send infrequent requests to one of 50 regions for two seconds.
func quiet(w *sim.Workload) {
	w.Regions = 50
	w.Think = 200 * time.Millisecond
	w.Duration = 2 * time.Second
}

// faults makes a workload run for at least six seconds with the given faults. Store 1 leads first.
func faults(list ...sim.Decision) change {
	return func(w *sim.Workload) {
		w.Faults = list
		w.Duration = max(w.Duration, 6*time.Second)
	}
}

// cut returns a fault that drops all messages from one store to another, starting after half a
// second.
func cut(from, to uint64) sim.Decision {
	return sim.Decision{At: 500 * time.Millisecond, Verb: sim.VerbCut, Store: from, To: to}
}

// More arguments to faults. heal ends all cuts 4 seconds after they begin.
var (
	heal          = sim.Decision{At: 4500 * time.Millisecond, Verb: sim.VerbHeal}
	transfer      = sim.Decision{At: 4 * time.Second, Verb: sim.VerbTransferLeader, Region: 1, Store: 1, To: 2}
	stopLeader    = sim.Decision{At: 4500 * time.Millisecond, Verb: sim.VerbStop, Store: 1}
	restartLeader = sim.Decision{At: 5 * time.Second, Verb: sim.VerbStart, Store: 1}
)

// heartbeats shows the heartbeats sent in a period after a put.
func heartbeats(d time.Duration) Sketch {
	return Sketch{
		Starts: at(0), Lanes: []uint64{1, 2}, Change: lasting(d),
		Only: []raft.MessageType{raft.MsgHeartbeat, raft.MsgHeartbeatResp},
	}
}

// getAfterPut shows a get that arrives while the leader is syncing a put.
var getAfterPut = Sketch{Starts: at(0, 0.2), Change: writes(50), LastGets: true}

// Experiments are listed in the same order as in the guide, doc/optimizations/README.md.
var Experiments = []Experiment{
	{
		Name: "batched-proposals", What: "puts", Switch: "batching",
		AlsoCalled: []string{"batch", "batching", "batch and pipeline"},
		Workload:   workload(sim.OpPut, 64, zones),
		Better:     []Metric{Throughput, P50, Syncs},
		Sweep:      byRate,
	},
	{
		Name: "coalesced-appends", What: "puts",
		Workload: workload(sim.OpPut, 64, zones),
		Better:   []Metric{Messages},
		Sweep:    byClients,
	},
	{
		Name: "pipelining", What: "puts",
		AlsoCalled: []string{"pipeline", "batch and pipeline"},
		Workload:   workload(sim.OpPut, 64, cities),
		Better:     []Metric{P50, P99}, Worse: []Metric{Messages, Syncs},
		Sketch: Sketch{Starts: at(0, 2)},
		Sweep:  byNetwork,
	},
	{
		Name: "parallel-append", What: "puts",
		AlsoCalled: []string{"append log in parallel", "append log parallelly"},
		Workload:   workload(sim.OpPut, 1, zones),
		Better:     []Metric{Throughput, P50},
		Sweep:      byDisk,
	},
	{
		// With one client per region, there is nothing to batch within a region.
		Name: "group-commit", What: "puts in 24 regions", Switch: "batching",
		Workload: workload(sim.OpPut, 24, zones, regions(24)),
		Better:   []Metric{Throughput, P50, Syncs},
		Sweep:    byDisk,
	},
	{
		Name: "lazy-commit", What: "puts",
		Workload: workload(sim.OpPut, 1, zones),
		Better:   []Metric{Messages, Bytes},
		Sweep:    byClients,
	},
	{
		Name: "batched-apply", What: "puts",
		Workload: workload(sim.OpPut, 64, zones),
		Longer:   3,
		Better:   []Metric{DataWrites},
		Sweep:    byClients,
	},
	{
		Name: "async-apply", What: "puts", Assumes: "the engine takes 1ms per batch, 200 times as long as elsewhere",
		AlsoCalled: []string{"asynchronous apply"},
		Workload: workload(sim.OpPut, 64, zones, func(w *sim.Workload) {
			w.Apply = time.Millisecond
			w.Sync = 100 * time.Microsecond
		}),
		Better: []Metric{Throughput, P50}, Worse: []Metric{Messages, Syncs},
		Sketch: Sketch{Starts: at(0, 1.3)},
		Sweep:  byDisk,
	},
	{
		Name: "async-log-writes", What: "puts",
		AlsoCalled: []string{"async IO", "async storage writes"},
		Workload:   workload(sim.OpPut, 64, zones, func(w *sim.Workload) { w.Sync = 5 * time.Millisecond }),
		Better:     []Metric{Throughput, P50}, Worse: []Metric{Messages},
		Sweep: byDisk,
	},
	{
		Name: "read-index", What: "gets without leases",
		Workload: workload(sim.OpGet, 64, zones, readIndex),
		Better:   []Metric{Throughput, P50, Syncs}, Worse: []Metric{Messages},
		Sweep: byDisk,
	},
	{
		Name: "batched-read-index", What: "gets without leases", Switch: "batching",
		Workload: workload(sim.OpGet, 64, rack, readIndex),
		Better:   []Metric{Throughput, P50, Messages},
		Sketch: Sketch{
			Starts: at(0, 0.01, 0.02),
			Change: func(w *sim.Workload) { w.Frame = 20 * time.Microsecond }, // only a busy loop batches
		},
		Sweep: byClients,
	},
	{
		Name: "leases", What: "gets",
		AlsoCalled: []string{"lease read", "leader lease"},
		Workload:   workload(sim.OpGet, 64, zones),
		Better:     []Metric{Throughput, P50, Messages},
		Sweep:      byClients,
	},
	{
		Name: "local-read", What: "gets and puts",
		AlsoCalled: []string{"local reader"},
		Workload:   workload(sim.OpGet, 16, zones, writes(10)),
		Better:     []Metric{Throughput, GetP50},
		Sketch:     getAfterPut,
		Sweep:      byDisk,
	},
	{
		Name: "follower-reads", What: "gets",
		AlsoCalled: []string{"follower read", "replica read"},
		Workload:   workload(sim.OpGet, 64, rack),
		Better:     []Metric{Throughput, P50}, Worse: []Metric{Messages},
		Sketch: Sketch{Lanes: []uint64{sim.Clients, 2, 1}},
		Sweep:  byClients,
	},
	{
		Name: "pre-vote", What: "puts, while a follower is partitioned for 4s and rejoins",
		AlsoCalled: []string{"prevote"},
		Workload:   workload(sim.OpPut, 1, zones, faults(cut(1, 3), cut(3, 1), cut(2, 3), cut(3, 2), heal)),
		Better:     []Metric{P99, LongestStall},
		Sketch: Sketch{
			Starts: at(0), Lanes: []uint64{1, 3}, From: 500 * time.Millisecond, Change: lasting(5 * time.Second),
			Only: []raft.MessageType{
				raft.MsgHeartbeat, raft.MsgHeartbeatResp, raft.MsgAppResp, raft.MsgPreVote, raft.MsgVote,
			},
		},
	},
	{
		Name: "check-quorum", What: "puts, while the leader receives nothing from its followers for 4s",
		Workload: workload(sim.OpPut, 1, zones, readIndex, faults(cut(2, 1), cut(3, 1), heal)),
		Better:   []Metric{P99, LongestStall},
		Sketch: Sketch{
			Starts: at(0), Lanes: []uint64{2, 1, 3}, From: 500 * time.Millisecond,
			Only: []raft.MessageType{raft.MsgHeartbeat, raft.MsgVote, raft.MsgVoteResp},
		},
	},
	{
		Name: "rejection-hints", What: "puts, while a new leader needs a follower that is 4s behind",
		AlsoCalled: []string{"fast backup"},
		Workload:   workload(sim.OpPut, 1, cities, faults(cut(1, 3), cut(2, 3), transfer, heal, stopLeader)),
		Better:     []Metric{P99, LongestStall, Messages},
		Sketch: Sketch{
			Starts: at(600, 700, 800), Lanes: []uint64{2, 3}, From: heal.At,
			Only: []raft.MessageType{raft.MsgApp, raft.MsgAppResp},
		},
		Sweep: byNetwork,
	},
	{
		Name: "leadership-transfer", What: "puts, while the leader's store restarts",
		AlsoCalled: []string{"transfer leader"},
		Workload:   workload(sim.OpPut, 1, zones, faults(transfer, stopLeader, restartLeader)),
		Off:        faults(stopLeader, restartLeader),
		Better:     []Metric{P99, LongestStall},
		Sketch: Sketch{
			Starts: at(0), Lanes: []uint64{1, 2, 3}, Change: lasting(7 * time.Second),
			Only: []raft.MessageType{raft.MsgTimeoutNow, raft.MsgVote, raft.MsgVoteResp},
		},
	},
	{
		Name: "hibernation", What: "ten puts per second, with 50 regions",
		AlsoCalled: []string{"hibernate region", "quiescence"},
		Workload:   workload(sim.OpPut, 1, zones, quiet),
		Better:     []Metric{Messages, Bytes},
		Sketch:     heartbeats(400 * time.Millisecond), // the store heartbeat interval
	},
	{
		Name: "coalesced-heartbeats", What: "ten puts per second, with 50 regions that stay awake",
		Workload: workload(sim.OpPut, 1, zones, quiet),
		Better:   []Metric{Frames},
		Sketch:   heartbeats(200 * time.Millisecond), // the Raft heartbeat interval
	},
	{
		Name: "async-commit", What: "transactions that write two keys in two regions",
		AlsoCalled: []string{"parallel commits"},
		Workload:   workload(sim.OpTransaction, 1, zones, regions(2), commit(percolator.AsyncCommit)),
		Better:     []Metric{Throughput, P50},
		Sketch: Sketch{
			Lanes: []uint64{1, sim.Clients, 2}, Only: []raft.MessageType{},
			Change: func(w *sim.Workload) { w.OneLeader = false },
		},
		Sweep: byDisk,
	},
	{
		Name: "one-phase-commit", What: "transactions that write one key",
		AlsoCalled: []string{"1PC"},
		Workload:   workload(sim.OpTransaction, 1, zones, commit(percolator.OnePhase)),
		Better:     []Metric{P50, Messages, Syncs, Entries},
		Sweep:      byDisk,
	},
	{
		Name: "brief-lock-waits", What: "transactions that update a hot key in each of two regions",
		Workload: workload(sim.OpUpdate, 8, zones, regions(2), commit(percolator.TwoPhase)),
		Better:   []Metric{Requests}, Shown: []Metric{Aborts},
		Sketch: Sketch{
			Starts: at(0, 5.5), Lanes: []uint64{sim.Clients, 1}, Change: regions(1), Only: []raft.MessageType{},
		},
		Sweep: byNetwork,
	},
}
