// Options and results of a run.

package sim

import (
	"cmp"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/sim/simkit"
	"tinykv/kv/sim/simstore"
	"tinykv/raft"
)

// Options configure a run. The zero value of each is a good default; everything else depends on the
// seed.
type Options struct {
	Stores      int // with a peer of each region at the start; default 3
	SpareStores int // without peers at the start. If there are any, peers are added, removed and moved
	Regions     int // that cover the key space at the start; default 2
	// regions are split until there are this many, and merged; default: Regions, which stay as they
	// are
	MaxRegions  int
	Clients     int   // that work concurrently; default 4
	Transactors int   // more clients, which run transactions on keys of their own
	Keys        int   // shared by the clients; default 4, and a pair of keys that is written and read together
	Ticks       int64 // length of the phase with faults, in ticks of 100 ms; default 400

	FollowerReaders int  // this many of the clients read from any replica
	CollectGarbage  bool // one more client collects the garbage of transactions

	Raft   raft.Config    // the configuration of every peer
	Limits replica.Limits // for every store. Zero fields depend on the seed; with NoFaults they are the defaults

	AsyncApply, AsyncLogWrites Switch // see store.Config

	// OtherLog returns an empty disk with another implementation of the raft log. Half of the seeds
	// use it; nil: none does.
	OtherLog func() simstore.LogDisk

	NoFaults  bool // messages are delayed, but nothing fails
	Bias      Bias // a kind of fault that occurs more often
	LogEvents bool // fill Result.EventLog
	Record    bool // fill Result.Decisions and Result.Steps

	LivenessTicks int64 // limit of the phase after the faults; default 300
}

// Switch says whether the stores of a run use an optimization.
type Switch uint8

// The positions of a switch.
const (
	Off Switch = iota
	On
	BySeed // four consecutive seeds have all combinations of the two switches
)

// switches returns which of the two optimizations the stores use.
func (c *Cluster) switches() (asyncApply, asyncLogWrites bool) {
	if m := c.meter; m != nil {
		return m.AsyncApply, m.AsyncLogWrites
	}
	on := func(s Switch, bit uint64) bool { return s == On || s == BySeed && c.seed&bit != 0 }
	return on(c.opts.AsyncApply, 1), on(c.opts.AsyncLogWrites, 2)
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
	// BiasRegions splits regions and moves their peers. It needs MaxRegions and SpareStores.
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
	// and SpareStores.
	BiasOneStore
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
	Writes, Reads int // that succeeded
	Unknown       int // writes with an unknown outcome
	Messages      int // between stores
	Entries       int // in these messages
	LogWrites     int
	LogSyncs      int
	DataWrites    int
	DataSyncs     int
}

const (
	tick      = time.Duration(simkit.Tick) // 100 ms: the TickInterval of the stores
	clusterID = 7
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
