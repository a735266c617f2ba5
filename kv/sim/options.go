// Options and results of a run.

package sim

import (
	"cmp"
	"time"

	"tinykv/internal/simkit"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// Options configure a run. The zero value of each field is a good default. The seed determines
// everything the options leave unspecified.
type Options struct {
	// Stores is the number of stores that initially have a peer of each region; default 3.
	// ExtraStores is the number of additional stores, which start empty. If there are extra stores,
	// peers are added, removed and moved.
	Stores, ExtraStores int
	// Regions is the initial number of regions; default 2. If MaxRegions is greater, regions are
	// split until there are that many, and are also merged.
	Regions, MaxRegions int

	Clients     int   // clients making concurrent raw calls; default 4
	Transactors int   // additional clients, which run transactions on their own keys
	Keys        int   // keys shared by the clients, besides the pair (keys.go); default 4
	Ticks       int64 // length of the fault phase, in 100 ms ticks; default 400

	FollowerReaders int  // how many of the clients read from any replica
	CollectGarbage  bool // an extra client collects transaction garbage

	Raft   raft.Config    // the configuration for every peer
	Limits replica.Limits // for every store. Zero fields depend on the seed; with NoFaults they take the defaults

	AsyncApply, AsyncLogWrites Switch // see store.Config

	// Overloaded sets Limits.MaxAwake to a few peers, unless it is already set, so that the stores
	// pace their wake-ups.
	Overloaded Switch

	// OtherLog returns an empty disk with a different raft log implementation. Half of the seeds
	// use it; if it is nil, none do.
	OtherLog func() simstore.LogDisk

	NoFaults  bool // messages are delayed, but nothing fails
	Bias      Bias // a kind of fault that occurs more often
	LogEvents bool // fill Result.EventLog
	Record    bool // fill Result.Decisions and Result.Steps

	LivenessTicks int64 // time limit for the post-fault phase; default 300

	replicas int // see Workload.Replicas; only a measurement sets it
}

// Switch says whether the stores in a run use an optimization.
type Switch uint8

// The positions of a switch.
const (
	Off Switch = iota
	On
	BySeed // eight consecutive seeds cover all combinations of the three switches
)

// switches returns which of the two optimizations the stores use.
func (c *Cluster) switches() (asyncApply, asyncLogWrites bool) {
	if m := c.meter; m != nil {
		return m.AsyncApply, m.AsyncLogWrites
	}
	// With BySeed, each switch follows one of the seed's two lowest bits.
	asyncApply = c.opts.AsyncApply.isOn(c.seed&1 != 0)
	asyncLogWrites = c.opts.AsyncLogWrites.isOn(c.seed&2 != 0)
	return asyncApply, asyncLogWrites
}

func (s Switch) isOn(bySeed bool) bool {
	if s == BySeed {
		return bySeed
	}
	return s == On
}

// Bias is a kind of fault that occurs more often than others.
type Bias uint8

const (
	// BiasNone mixes all kinds of faults.
	BiasNone Bias = iota
	// BiasLeaderFaults crashes, isolates and pauses leaders.
	BiasLeaderFaults
	// BiasSnapshots keeps logs so short that a store needs a snapshot after a brief absence. It
	// also interrupts snapshots.
	BiasSnapshots
	// BiasSlowDisks delays syncs, some of them by seconds.
	BiasSlowDisks
	// BiasClocks makes clocks drift as far as leases allow, pauses processes and, without leases,
	// makes clocks jump.
	BiasClocks
	// BiasRegions splits regions and moves their peers. It needs MaxRegions and ExtraStores.
	BiasRegions
	// BiasDiskFailures injects full disks, failed syncs and bit flips. A minority of the stores may
	// be lost.
	BiasDiskFailures
	// BiasAll alternates between the other biases, while peers move constantly and replicas compare
	// checksums. It omits bit flips, because a region whose membership changes may not survive the
	// loss of a store.
	BiasAll
	// BiasOneStore aims all faults at one store while regions split and merge. Each seed chooses
	// its own faults, as well as values for the zero fields of Raft and Limits (swarm.go). It needs
	// MaxRegions and ExtraStores.
	BiasOneStore
	// BiasAftermath makes stores miss a split or merge while the region keeps changing
	// (aftermath.go). It needs MaxRegions and ExtraStores.
	BiasAftermath
)

// Result describes a run.
type Result struct {
	simkit.Outcome               // its Err names an invariant from doc.go
	Now            time.Duration // the virtual time at the end
	Counts         Counts
	Decisions      []Decision // only if Options.Record is set
}

// Counts are totals across all stores.
type Counts struct {
	Writes, Reads int // calls that succeeded
	Unknown       int // writes with an unknown outcome
	Messages      int // messages between stores
	Entries       int // entries in those messages
	LogWrites     int
	LogSyncs      int
	DataWrites    int
	DataSyncs     int
}

const (
	tick      = time.Duration(simkit.Tick) // 100 ms: the stores' TickInterval
	clusterID = 7                          // any number except 0
)

func (o Options) withDefaults() Options {
	o.Stores = cmp.Or(o.Stores, 3)
	o.Regions = cmp.Or(o.Regions, 2)
	o.Clients = cmp.Or(o.Clients, 4)
	o.MaxRegions = max(o.MaxRegions, o.Regions)
	o.Keys = max(cmp.Or(o.Keys, 4), o.MaxRegions)
	o.Ticks = cmp.Or(o.Ticks, 400)
	o.LivenessTicks = cmp.Or(o.LivenessTicks, 300)
	return o
}
