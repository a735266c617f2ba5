package together

import (
	"testing"

	_ "tinykv/internal/editor" // in a workspace, these tests also need the reference code
	"tinykv/kv/sim"
	"tinykv/raft"
)

// reported lists the simulator coverage points shown in the summary, with their descriptions.
var reported = []struct{ point, text string }{
	{"crash", "crashes of a store"},
	{"crash within a write", "crashes in the middle of a write"},
	{"partition", "network partitions"},
	{"paused", "paused processes"},
	{"message lost", "lost messages"},
	{"message duplicated", "duplicated messages"},
	{"elected", "elections"},
	{"snapshot installed", "installed snapshots"},
	{"peer moved", "moves of a replica"},
	{"split", "splits"},
	{"merge committed", "merges"},
	{"transaction committed", "committed transactions"},
	{"client of a transaction dies", "clients that died in a transaction"},
}

// survive runs a cluster's seeds and logs what happened in the runs that passed.
func survive(t *testing.T, options sim.Options) {
	t.Helper()
	counts := map[string]int{}
	sim.RunSeeds(t, sim.Scenario{Seeds: 1, Options: options, Counts: counts})
	for _, r := range reported {
		t.Logf("survived: %d %s", counts[r.point], r.text)
	}
}

func TestAllFaultsWithLeases(t *testing.T) {
	survive(t, sim.Options{
		Bias: sim.BiasAll, ExtraStores: 2, Regions: 6, MaxRegions: 10, FollowerReaders: 1, Transactors: 1,
		AsyncApply: sim.BySeed, Raft: raft.Config{ReadMode: raft.ReadLease},
	})
}

func TestTransactionsWhileStoresFallBehind(t *testing.T) {
	survive(t, sim.Options{
		Bias: sim.BiasSnapshots, ExtraStores: 1, MaxRegions: 5, Clients: 2, Transactors: 4, CollectGarbage: true,
	})
}
