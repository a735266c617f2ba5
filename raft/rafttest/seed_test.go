package rafttest

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/raft"
)

// scenarios are the clusters that TestSeeds simulates.
var scenarios = []struct {
	name      string
	opts      Options
	mustCover []string // coverage points that some seed must reach
}{
	{"three", Options{}, []string{"crash", "writes lost in a crash", "partition", "one-way cut",
		"message lost", "message duplicated", "log truncated", "snapshot installed", "stepped down",
		"read served by a follower", "transfer requested"}},
	{"five", Options{Nodes: 5}, []string{"crash", "log truncated", "snapshot installed"}},
	{"calm", Options{NoFaults: true}, []string{"read served"}},
	{"async", Options{Config: raft.Config{AsyncStorage: true}},
		[]string{"log truncated", "snapshot installed"}},
	{"lease", Options{Config: raft.Config{ReadMode: raft.ReadLease}}, []string{"read served"}},
	{"lease transfers", Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 600,
		Bias: BiasTransfers}, []string{"transfer requested"}},
	{"lease restarts", Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 600,
		Bias: BiasRestarts}, []string{"crash"}},
	{"lease stressed", Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 800,
		Bias: BiasLeases}, []string{"lease stressed", "stepped down", "crash"}},
	{"changing", Options{Spares: 3, Ticks: 800},
		[]string{"joint configuration", "configuration changed", "snapshot installed"}},
	{"changing async lease", Options{Spares: 3, Ticks: 800,
		Config: raft.Config{AsyncStorage: true, ReadMode: raft.ReadLease}}, []string{"joint configuration"}},
	{"changing restarts", Options{Nodes: 4, Spares: 2, Bias: BiasRestarts},
		[]string{"configuration changed", "log truncated"}},
	{"changing leader fails", Options{Spares: 2, Ticks: 60, Bias: BiasChanges},
		[]string{"configuration changed"}},
	{"five narrow async", Options{Nodes: 5, Bias: BiasTransfers, Config: raft.Config{
		AsyncStorage: true, MaxInflightMessages: 2, MaxMessageBytes: 60, MaxApplyBytes: 60}},
		[]string{"log truncated", "snapshot installed"}},
	{"leaders deposed", Options{Bias: BiasLeaderFaults, Ticks: 800,
		Config: raft.Config{MaxMessageBytes: 1, DisablePreVote: true, DisableCheckQuorum: true}},
		[]string{"log truncated", "leader isolated"}},
	{"plain", Options{Config: raft.Config{DisablePreVote: true, DisableCheckQuorum: true, EagerCommit: true,
		EagerAppend: true, SequentialAppend: true, LinearBacktrack: true, DisableForwarding: true}},
		[]string{"log truncated"}},
	{"narrow", Options{Config: raft.Config{MaxInflightMessages: 1, MaxMessageBytes: 30, MaxApplyBytes: 30,
		MaxUncommittedBytes: 200}}, []string{"log truncated", "snapshot installed"}},
}

// TestSeeds simulates clusters under faults, and checks the invariants after every step.
func TestSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("long: make sim")
	}
	for _, w := range scenarios {
		t.Run(w.name, func(t *testing.T) {
			RunSeeds(t, Scenario{Options: w.opts, Seeds: 30, MustCover: w.mustCover})
		})
	}
}

// The same seed gives the same run, and a different seed gives a different run.
func TestRunsAreDeterministic(t *testing.T) {
	for _, w := range scenarios {
		for seed := uint64(1); seed <= 2; seed++ {
			a := Run(seed, w.opts)
			b := Run(seed, w.opts)
			assert.Equal(t, b.Hash, a.Hash, "%s, seed %d", w.name, seed)
			assert.Equal(t, b.Events, a.Events, "%s, seed %d", w.name, seed)
			assert.NotEqual(t, a.Hash, Run(seed+100, w.opts).Hash,
				"%s, seeds %d and %d are the same run", w.name, seed, seed+100)
		}
	}
}
