// Whole clusters under faults.

package stage2ca_test

import (
	"testing"

	"tinykv/raft"
	"tinykv/raft/rafttest"
)

// rules maps each invariant checked by the simulator in package rafttest to the handout rule that a
// failure cites. The key "" stands for all other safety invariants.
var rules = map[string]string{"disk": compacts.Headline(), "": together.Headline()}

// snapshots lists the events that must occur across a scenario's runs.
var snapshots = []string{"snapshot installed", "crash", "message lost"}

func TestSnapshotsUnderFaults(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{Seeds: 40, Rules: rules, MustCover: snapshots})
}

func TestSnapshotsOfFiveNodesUnderFaults(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: snapshots,
		Options:   rafttest.Options{Nodes: 5},
	})
}

// A new member first receives a snapshot.
func TestNewMembersGetSnapshots(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     15,
		Rules:     rules,
		MustCover: []string{"snapshot installed", "configuration changed"},
		Options:   rafttest.Options{Extra: 2, Ticks: 600},
	})
}

func TestSnapshotsWithAsyncStorage(t *testing.T) {
	rafttest.RunSeeds(t, rafttest.Scenario{
		Seeds:     20,
		Rules:     rules,
		MustCover: snapshots,
		Options:   rafttest.Options{Config: raft.Config{AsyncStorage: true}},
	})
}
