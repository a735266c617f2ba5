package rafttest

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/internal/prerequisite"
	"tinykv/raft"
)

// scenarios are the clusters that TestSeeds simulates. In their names, "changing" means membership
// changes, "narrow" means tight limits on messages and batches, and "plain" means that Raft
// optimizations and extensions are disabled.
var scenarios = []struct {
	name      string
	opts      Options
	mustCover []string // coverage points that some seed must reach
}{
	{
		name: "three",
		opts: Options{},
		mustCover: []string{"crash", "writes lost in a crash", "partition", "one-way cut",
			"message lost", "message duplicated", "log truncated", "snapshot installed", "stepped down",
			"read served by a follower", "transfer requested"},
	},
	{
		name:      "five",
		opts:      Options{Nodes: 5},
		mustCover: []string{"crash", "log truncated", "snapshot installed"},
	},
	{
		name:      "calm",
		opts:      Options{NoFaults: true},
		mustCover: []string{"read served"},
	},
	{
		name:      "async",
		opts:      Options{Config: raft.Config{AsyncStorage: true}},
		mustCover: []string{"log truncated", "snapshot installed"},
	},
	{
		name:      "lease",
		opts:      Options{Config: raft.Config{ReadMode: raft.ReadLease}},
		mustCover: []string{"read served"},
	},
	{
		name:      "lease transfers",
		opts:      Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 600, Bias: BiasTransfers},
		mustCover: []string{"transfer requested"},
	},
	{
		name:      "lease restarts",
		opts:      Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 600, Bias: BiasRestarts},
		mustCover: []string{"crash"},
	},
	{
		name:      "lease stressed",
		opts:      Options{Config: raft.Config{ReadMode: raft.ReadLease}, Ticks: 800, Bias: BiasLeases},
		mustCover: []string{"lease stressed", "stepped down", "crash"},
	},
	{
		name:      "changing",
		opts:      Options{Extra: 3, Ticks: 800},
		mustCover: []string{"joint configuration", "configuration changed", "snapshot installed"},
	},
	{
		name:      "changing async lease",
		opts:      Options{Extra: 3, Ticks: 800, Config: raft.Config{AsyncStorage: true, ReadMode: raft.ReadLease}},
		mustCover: []string{"joint configuration"},
	},
	{
		name:      "changing restarts",
		opts:      Options{Nodes: 4, Extra: 2, Bias: BiasRestarts},
		mustCover: []string{"configuration changed", "log truncated"},
	},
	{
		name:      "changing leader fails",
		opts:      Options{Extra: 2, Ticks: 60, Bias: BiasChanges},
		mustCover: []string{"configuration changed"},
	},
	{
		name:      "changing torn writes",
		opts:      Options{Extra: 2, Bias: BiasTornWrites},
		mustCover: []string{"commit of a change lost"},
	},
	{
		name: "five narrow async",
		opts: Options{
			Nodes:  5,
			Bias:   BiasTransfers,
			Config: raft.Config{AsyncStorage: true, MaxInflightMessages: 2, MaxMessageBytes: 60, MaxApplyBytes: 60},
		},
		mustCover: []string{"log truncated", "snapshot installed"},
	},
	{
		name: "leaders deposed",
		opts: Options{
			Bias:   BiasLeaderFaults,
			Ticks:  800,
			Config: raft.Config{MaxMessageBytes: 1, DisablePreVote: true, DisableCheckQuorum: true},
		},
		mustCover: []string{"log truncated", "leader isolated"},
	},
	{
		name: "plain",
		opts: Options{Config: raft.Config{
			DisablePreVote:     true,
			DisableCheckQuorum: true,
			EagerCommit:        true,
			EagerAppend:        true,
			SequentialAppend:   true,
			LinearBacktrack:    true,
		}},
		mustCover: []string{"log truncated"},
	},
	{
		name: "narrow",
		opts: Options{Config: raft.Config{
			MaxInflightMessages: 1,
			MaxMessageBytes:     30,
			MaxApplyBytes:       30,
			MaxUncommittedBytes: 200,
		}},
		mustCover: []string{"log truncated", "snapshot installed"},
	},
}

// TestSeeds simulates clusters under faults and checks the invariants after every step.
func TestSeeds(t *testing.T) {
	prerequisite.Long(t, "make sim")
	for _, scenario := range scenarios {
		t.Run(scenario.name, func(t *testing.T) {
			RunSeeds(t, Scenario{Options: scenario.opts, Seeds: 30, MustCover: scenario.mustCover})
		})
	}
}

// The same seed gives the same run, and a different seed gives a different run.
func TestRunsAreDeterministic(t *testing.T) {
	for _, scenario := range scenarios {
		for seed := uint64(1); seed <= 2; seed++ {
			first := Run(seed, scenario.opts)
			again := Run(seed, scenario.opts)
			assert.Equal(t, again.Hash, first.Hash, "%s, seed %d", scenario.name, seed)
			assert.Equal(t, again.Events, first.Events, "%s, seed %d", scenario.name, seed)

			otherSeed := seed + 100
			other := Run(otherSeed, scenario.opts)
			assert.NotEqual(t, first.Hash, other.Hash,
				"%s, seeds %d and %d are the same run", scenario.name, seed, otherSeed)
		}
	}
}
