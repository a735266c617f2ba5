package rafttest_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// scenarios are the clusters that TestSeeds simulates.
var scenarios = []struct {
	name      string
	opts      rafttest.Options
	mustCover []string // coverage points that some seed must reach
}{
	{"three", rafttest.Options{}, []string{"crash", "writes lost in a crash", "partition", "one-way cut",
		"message lost", "message duplicated", "log truncated", "snapshot installed", "stepped down",
		"read served by a follower", "transfer requested"}},
	{"five", rafttest.Options{Nodes: 5}, []string{"crash", "log truncated", "snapshot installed"}},
	{"calm", rafttest.Options{NoFaults: true}, []string{"read served"}},
	{"async", rafttest.Options{Config: raft.Config{AsyncStorage: true}},
		[]string{"log truncated", "snapshot installed"}},
	{"lease", rafttest.Options{Config: raft.Config{ReadMode: raft.ReadLease}}, []string{"read served"}},
	{"lease transfers", rafttest.Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 600,
		Bias: rafttest.BiasTransfers}, []string{"transfer requested"}},
	{"lease restarts", rafttest.Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 600,
		Bias: rafttest.BiasRestarts}, []string{"crash"}},
	{"lease stressed", rafttest.Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 800,
		Bias: rafttest.BiasLeases}, []string{"lease stressed", "stepped down", "crash"}},
	{"changing", rafttest.Options{Spares: 3, Ticks: 800},
		[]string{"joint configuration", "configuration changed", "snapshot installed"}},
	{"changing async lease", rafttest.Options{Spares: 3, Ticks: 800,
		Config: raft.Config{AsyncStorage: true, ReadMode: raft.ReadLease}}, []string{"joint configuration"}},
	{"changing restarts", rafttest.Options{Nodes: 4, Spares: 2, Bias: rafttest.BiasRestarts},
		[]string{"configuration changed", "log truncated"}},
	{"changing leader fails", rafttest.Options{Spares: 2, Ticks: 60, Bias: rafttest.BiasChanges},
		[]string{"configuration changed"}},
	{"five narrow async", rafttest.Options{Nodes: 5, Bias: rafttest.BiasTransfers, Config: raft.Config{
		AsyncStorage: true, MaxInflightMessages: 2, MaxMessageBytes: 60, MaxApplyBytes: 60}},
		[]string{"log truncated", "snapshot installed"}},
	{"leaders deposed", rafttest.Options{Bias: rafttest.BiasLeaderFaults, Ticks: 800,
		Config: raft.Config{MaxMessageBytes: 1, DisablePreVote: true, DisableCheckQuorum: true}},
		[]string{"log truncated", "leader isolated"}},
	{"plain", rafttest.Options{Config: raft.Config{DisablePreVote: true, DisableCheckQuorum: true, EagerCommit: true,
		EagerAppend: true, SequentialAppend: true, LinearBacktrack: true, DisableForwarding: true}},
		[]string{"log truncated"}},
	{"narrow", rafttest.Options{Config: raft.Config{MaxInflightMessages: 1, MaxMessageBytes: 30, MaxApplyBytes: 30,
		MaxUncommittedBytes: 200}}, []string{"log truncated", "snapshot installed"}},
}

// TestSeeds simulates clusters under faults, and checks the invariants after every step.
func TestSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("long: make sim")
	}
	for _, w := range scenarios {
		t.Run(w.name, func(t *testing.T) {
			rafttest.RunSeeds(t, rafttest.Scenario{Options: w.opts, Seeds: 30, MustCover: w.mustCover})
		})
	}
}

// The same seed gives the same run, and a different seed gives a different run.
func TestRunsAreDeterministic(t *testing.T) {
	for _, w := range scenarios {
		for seed := uint64(1); seed <= 2; seed++ {
			a := rafttest.Run(seed, w.opts)
			b := rafttest.Run(seed, w.opts)
			assert.Equal(t, b.Hash, a.Hash, "%s, seed %d", w.name, seed)
			assert.Equal(t, b.Events, a.Events, "%s, seed %d", w.name, seed)
			assert.NotEqual(t, a.Hash, rafttest.Run(seed+100, w.opts).Hash,
				"%s, seeds %d and %d are the same run", w.name, seed, seed+100)
		}
	}
}
