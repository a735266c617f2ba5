// The simulator's main test: correct stores maintain all invariants in many kinds of clusters.

package sim_test

import (
	"cmp"
	"testing"

	"tinykv/internal/prerequisite"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/sim"
	"tinykv/raft"
)

// scenarios are the clusters under test. MustCover lists coverage points: situations that at least
// one of the scenario's seeds must reach. They show that the intended faults actually occur.
var scenarios = []sim.Scenario{
	{
		Name:    "three",
		Options: sim.Options{MaxRegions: 5},
		MustCover: []string{
			"crash within a write", "partition", "message lost", "message duplicated", "log compacted",
			"unknown outcome", "operator served", "swap", "latched key", "region created",
		},
	},
	{Name: "no faults", Options: sim.Options{NoFaults: true}},
	{Name: "five", Options: sim.Options{Stores: 5, MaxRegions: 5}, MustCover: []string{"partition"}},
	{Name: "one region", Options: sim.Options{Regions: 1}},
	{Name: "lease", Options: sim.Options{Raft: raft.Config{ReadMode: raft.ReadLease}, ExtraStores: 1, MaxRegions: 5},
		MustCover: []string{"lease read", "membership change requested"}},
	{Name: "leaders", Options: sim.Options{Bias: sim.BiasLeaderFaults, MaxRegions: 5},
		MustCover: []string{"leader isolated", "messages to leader delayed"}},
	{
		Name: "leaders and leases",
		Options: sim.Options{Bias: sim.BiasLeaderFaults, ExtraStores: 1, MaxRegions: 5,
			Raft: raft.Config{ReadMode: raft.ReadLease, MaxApplyBytes: 100}},
		MustCover: []string{"leader isolated", "lease read"},
	},
	{
		Name:    "snapshots",
		Options: sim.Options{Bias: sim.BiasSnapshots, MaxRegions: 5},
		MustCover: []string{"snapshot installed",
			"stream broken", "crash before InstallStep", "snapshot sent twice"},
	},
	{
		Name: "snapshots and leases",
		Options: sim.Options{Bias: sim.BiasSnapshots, Stores: 5, ExtraStores: 1, MaxRegions: 5,
			Raft: raft.Config{ReadMode: raft.ReadLease, EagerAppend: true}},
		MustCover: []string{"snapshot installed", "lease read", "transfer to installing store", "forged snapshot"},
	},
	{Name: "slow disks", Options: sim.Options{Bias: sim.BiasSlowDisks, ExtraStores: 1, MaxRegions: 5},
		MustCover: []string{"crash within a write"}},
	{Name: "slow disks and leases", Options: sim.Options{Bias: sim.BiasSlowDisks, MaxRegions: 5,
		Raft: raft.Config{ReadMode: raft.ReadLease, MaxApplyBytes: 100}}, MustCover: []string{"lease read"}},
	{
		Name:      "clocks",
		Options:   sim.Options{Bias: sim.BiasClocks, MaxRegions: 5},
		MustCover: []string{"clock jumped", "paused"},
	},
	{
		Name:      "clocks and leases",
		Options:   sim.Options{Bias: sim.BiasClocks, MaxRegions: 5, Raft: raft.Config{ReadMode: raft.ReadLease}},
		MustCover: []string{"lease read", "paused", "leader isolated", "transfer and isolate"},
	},
	{Name: "regions", Options: sim.Options{Bias: sim.BiasRegions, ExtraStores: 2, MaxRegions: 12},
		MustCover: []string{
			"peer destroyed", "peer moved", "snapshot installed", "region created", "regions hibernate",
		}},
	{
		Name: "many regions",
		Options: sim.Options{Bias: sim.BiasRegions, Stores: 4, ExtraStores: 1, Regions: 8, MaxRegions: 50, Clients: 8,
			Raft: raft.Config{ReadMode: raft.ReadLease}},
		MustCover: []string{"region created", "call ended by a split", "waking is paced"},
	},
	{
		Name: "spread load",
		Options: sim.Options{Regions: 24, MaxRegions: 26, Keys: 48, FollowerReaders: 1,
			Raft: raft.Config{ReadMode: raft.ReadLease}, Limits: replica.Limits{MaxAwake: 20}},
		MustCover: []string{"region hibernates early", "lease read", "follower read", "crash", "partition"},
	},
	{Name: "merges", Options: sim.Options{
		Bias:       sim.BiasRegions,
		Regions:    8,
		MaxRegions: 9,
		Raft:       raft.Config{ReadMode: raft.ReadLease},
	},
		MustCover: []string{"merge committed", "merge rolled back"}, Seeds: 40}, // one seed in five has a rollback
	{Name: "transactions", Options: sim.Options{Transactors: 4, Clients: 1, ExtraStores: 1, MaxRegions: 8},
		MustCover: []string{
			"transaction committed", "transactions conflict", "async commit", "commit in one phase",
			"scheduler changes", "client of a transaction dies", "async commit resolved", "read meets a fast commit",
			"transaction locks keys", "write skew",
		}},
	{
		Name: "transactions and snapshots",
		Options: sim.Options{Transactors: 2, CollectGarbage: true, Clients: 1, Bias: sim.BiasSnapshots,
			ExtraStores: 1, MaxRegions: 5},
		MustCover: []string{"garbage collected", "transaction too old", "snapshot installed"},
	},
	{Name: "transactions and merges", Options: sim.Options{
		CollectGarbage: true,
		Transactors:    4,
		Clients:        1,
		Bias:           sim.BiasRegions,
		Regions:        8,
		MaxRegions:     9,
		Raft:           raft.Config{ReadMode: raft.ReadLease},
	}, MustCover: []string{"transaction committed", "merge committed"}},
	{Name: "plain Raft", Options: sim.Options{ExtraStores: 1, MaxRegions: 5, Raft: raft.Config{
		DisablePreVote:     true,
		DisableCheckQuorum: true,
		EagerCommit:        true,
		EagerAppend:        true,
		SequentialAppend:   true,
		LinearBacktrack:    true,
	}}},
	{Name: "small limits", Options: sim.Options{Clients: 12, MaxRegions: 5,
		Limits: replica.Limits{MaxWrites: 2, MaxReads: 2, MaxSnapshots: 1, MaxApplyQueueBytes: 100},
		Raft: raft.Config{
			MaxInflightMessages: 1,
			MaxMessageBytes:     100,
			MaxApplyBytes:       100,
			MaxUncommittedBytes: 1000,
		}}},
	{
		Name: "follower reads",
		Options: sim.Options{Bias: sim.BiasSlowDisks, FollowerReaders: 2, ExtraStores: 1, MaxRegions: 5,
			Raft: raft.Config{ReadMode: raft.ReadLease, MaxApplyBytes: 100}},
		MustCover: []string{"follower read", "lease read"},
	},
	{Name: "all", Options: sim.Options{
		Bias:            sim.BiasAll,
		ExtraStores:     2,
		Regions:         16,
		MaxRegions:      50,
		Clients:         6,
		FollowerReaders: 2,
		Transactors:     1,
		CollectGarbage:  true,
		Raft:            raft.Config{ReadMode: raft.ReadLease},
		Limits:          replica.Limits{StoreCompactBytes: 1000},
	},
		MustCover: []string{
			"split", "merge committed", "peer moved", "snapshot installed", "crash", "joint change", "follower read",
			"checksums compared", "applied in the background", "log synced in the background",
		}},
	{
		Name: "swarm",
		Options: sim.Options{Bias: sim.BiasOneStore, ExtraStores: 1, Regions: 3, MaxRegions: 6, Keys: 12, Clients: 2,
			FollowerReaders: 1, Ticks: 600, LivenessTicks: 600},
		Seeds: 12,
		MustCover: []string{"messages held", "streams held", "installs held", "syncs held",
			"peer destroyed", "merge committed", "split", "snapshot installed", "other log",
			"region hibernates without a member"},
	},
	{Name: "aftermath", Options: aftermath(3, raft.ReadQuorum), Seeds: 12, MustCover: aftermathPoints},
	{Name: "aftermath and leases", Options: aftermath(3, raft.ReadLease), Seeds: 12, MustCover: aftermathPoints},
	{Name: "aftermath of five", Options: aftermath(5, raft.ReadLease), Seeds: 12, MustCover: aftermathPoints},
	{
		Name:    "disk failures",
		Options: sim.Options{Bias: sim.BiasDiskFailures, MaxRegions: 5},
		MustCover: []string{"disk failed",
			"bit flipped", "corrupt disk refused"},
	},
}

// aftermath returns a cluster whose faults target the period after splits and merges.
func aftermath(voters int, reads raft.ReadMode) sim.Options {
	return sim.Options{
		Bias:          sim.BiasAftermath,
		Stores:        voters,
		ExtraStores:   2,
		Regions:       3,
		MaxRegions:    6,
		Keys:          18,
		Clients:       2,
		LivenessTicks: 600,
		Raft:          raft.Config{ReadMode: reads},
	}
}

var aftermathPoints = []string{"commits held", "split", "merge committed", "snapshot installed", "peer destroyed"}

// TestSeeds runs clusters with faults and checks every invariant after every step. A few seeds show
// that the simulation works. To look for bugs, run thousands: make sim SEEDS=1000
func TestSeeds(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.Name, func(t *testing.T) {
			s.Seeds = cmp.Or(s.Seeds, 6)
			s.Options.AsyncApply = sim.BySeed
			s.Options.AsyncLogWrites = sim.BySeed
			s.Options.Overloaded = sim.BySeed
			s.Options.OtherLog = newSegmentDisk
			if !prerequisite.HasTime() {
				s.Seeds = 2       // enough to run with each asynchronous mode on and off
				s.MustCover = nil // too few to reach every coverage point
			}
			sim.RunSeeds(t, s)
		})
	}
}
