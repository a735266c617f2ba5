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

// Options configure a run. The zero value of each field is a good default. The seed decides
// everything that the options leave open.
type Options struct {
	// Stores is the number of stores that have a peer of each region at the start; default 3.
	// ExtraStores is the number of further stores, which start empty. If there are extra stores,
	// peers are added, removed and moved.
	Stores, ExtraStores int
	// Regions is the number of regions at the start; default 2. If MaxRegions is greater, regions
	// are split until there are that many, and merged.
	Regions, MaxRegions int

	Clients     int   // the clients that make raw calls concurrently; default 4
	Transactors int   // more clients, which run transactions on keys of their own
	Keys        int   // the keys that the clients share, besides the pair (keys.go); default 4
	Ticks       int64 // the length of the phase with faults, in ticks of 100 ms; default 400

	FollowerReaders int  // this many of the clients read from any replica
	CollectGarbage  bool // one more client collects the garbage of transactions

	Raft   raft.Config    // the configuration of every peer
	Limits replica.Limits // for every store. Zero fields depend on the seed; with NoFaults they are the defaults

	AsyncApply, AsyncLogWrites Switch // see store.Config

	// Overloaded sets Limits.MaxAwake to a few peers, unless it is set, so that the stores pace
	// their waking.
	Overloaded Switch

	// OtherLog returns an empty disk with another implementation of the raft log. Half of the seeds
	// use it; nil: none does.
	OtherLog func() simstore.LogDisk

	NoFaults  bool // messages are delayed, but nothing fails
	Bias      Bias // a kind of fault that occurs more often
	LogEvents bool // fill Result.EventLog
	Record    bool // fill Result.Decisions and Result.Steps

	LivenessTicks int64 // limit of the phase after the faults; default 300

	replicas int // see Workload.Replicas; only a measurement sets it
}

// Switch says whether the stores of a run use an optimization.
type Switch uint8

// The positions of a switch.
const (
	Off Switch = iota
	On
	BySeed // eight consecutive seeds have all combinations of the three switches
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
	// BiasNone mixes all faults.
	BiasNone Bias = iota
	// BiasLeaderFaults crashes, isolates and pauses leaders.
	BiasLeaderFaults
	// BiasSnapshots keeps logs so short that a store needs a snapshot after a short absence, and
	// interrupts snapshots.
	BiasSnapshots
	// BiasSlowDisks delays syncs, some of them by seconds.
	BiasSlowDisks
	// BiasClocks lets clocks drift as far as leases allow, pauses processes, and, without leases,
	// lets clocks jump.
	BiasClocks
	// BiasRegions splits regions and moves their peers. It needs MaxRegions and ExtraStores.
	BiasRegions
	// BiasDiskFailures has full disks, failing syncs and flipped bits. A minority of the stores may
	// be lost.
	BiasDiskFailures
	// BiasAll alternates between the other biases, while peers move all the time and replicas
	// compare checksums. It leaves out flipped bits, because a region whose members change may not
	// survive the loss of a store.
	BiasAll
	// BiasOneStore aims all faults at one store, while regions split and merge. Each seed chooses
	// its faults, and the fields of Raft and Limits that are zero (swarm.go). It needs MaxRegions
	// and ExtraStores.
	BiasOneStore
	// BiasAftermath lets stores miss a split or a merge, while the region goes on to change
	// (aftermath.go). It needs MaxRegions and ExtraStores.
	BiasAftermath
)

// Result describes a run.
type Result struct {
	simkit.Outcome               // its Err names an invariant of doc.go
	Now            time.Duration // the virtual time at the end
	Counts         Counts
	Decisions      []Decision // if Options.Record
}

// Counts are totals of all stores.
type Counts struct {
	Writes, Reads int // calls that succeeded
	Unknown       int // writes with an unknown outcome
	Messages      int // messages between stores
	Entries       int // entries in these messages
	LogWrites     int
	LogSyncs      int
	DataWrites    int
	DataSyncs     int
}

const (
	tick      = time.Duration(simkit.Tick) // 100 ms: the TickInterval of the stores
	clusterID = 7                          // any number but 0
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
