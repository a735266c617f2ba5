// Simulated clusters with short logs: a store needs a snapshot after being isolated briefly.

package stage2cc_test

import (
	"testing"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/sim"
)

// rules maps the simulator's invariants to the rules of this stage. When an invariant is violated,
// the report begins with the corresponding rule.
var rules = map[string]string{
	"snapshot":             badStreamIsRefused.Headline(),
	"range":                onlyRegionChanges.Headline(),
	"snapshots-closed":     snapshotsAreClosed.Headline(),
	"replicas-equal":       clusterKeepsWrites.Headline(),
	"durable":              crashIsSafe.Headline(),
	"restart":              crashIsSafe.Headline(),
	"one-answer":           writesAreAnswered.Headline(),
	"refused-applied":      writesAreAnswered.Headline(),
	"persist-before-send":  acceptedByOneWrite.Headline(),
	"acknowledged-applied": clusterKeepsWrites.Headline(),
	"state-machine-safety": clusterKeepsWrites.Headline(),
	"atomic-batch":         clusterKeepsWrites.Headline(),
	"linearizable":         clusterKeepsWrites.Headline(),
}

// Stores fall behind and catch up from snapshots while streams break and stores crash.
func TestStoresFallBehindAndCatchUp(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds:     20,
		Rules:     rules,
		Options:   sim.Options{Ticks: 250, Bias: sim.BiasSnapshots},
		MustCover: []string{"snapshot installed", "stream broken", "crash"},
	})
}

// Five stores, each of which sends at most one snapshot at a time.
func TestOneOutgoingSnapshotIsEnough(t *testing.T) {
	sim.RunSeeds(t, sim.Scenario{
		Seeds: 12,
		Rules: rules,
		Options: sim.Options{Ticks: 250, Stores: 5, Bias: sim.BiasSnapshots,
			Limits: replica.Limits{MaxSnapshots: 1}},
		MustCover: []string{"snapshot installed", "stream broken"},
	})
}
