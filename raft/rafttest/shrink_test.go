package rafttest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/simkit"
)

// If one node's ticks are removed from a run, the replay reports a stopped clock. The shrinker
// relies on that report because leases are safe only while all clocks are running.
func TestReplayNoticesAStoppedClock(t *testing.T) {
	run := Run(1, Options{Ticks: 50, Record: true})
	require.False(t, replay(1, run.Decisions, Options{}).clockStopped)
	isTickOfNode2 := func(d Decision) bool { return d.Verb == VerbTick && d.Node == 2 }
	withoutTicks := slices.DeleteFunc(run.Decisions, isTickOfNode2)
	assert.True(t, replay(1, withoutTicks, Options{}).clockStopped)
}

// The trace is a fault-free run up to the "recover" decision, after which clients must make
// progress. Then two of the three nodes crash, so liveness fails. The shrinker must remove every
// cause except these two crashes.
func TestShrunkLossOfQuorumKeepsTwoCrashes(t *testing.T) {
	opts := Options{Ticks: 30, LivenessTicks: 100, NoFaults: true, Record: true}
	list := Run(1, opts).Decisions
	recovery := slices.IndexFunc(list, func(d Decision) bool { return d.Verb == VerbRecover })
	crashes := []simkit.Step{{Decision: "crash 1"}, {Decision: "crash 2"}}
	trace := simkit.Trace{Steps: append(steps(list[:recovery+1]), crashes...)}

	neverStop := func() bool { return false }
	shrunk := shrinkTrace(trace, opts, neverStop)
	assert.Equal(t, "liveness", simkit.Invariant(shrunk.Err))
	assert.Equal(t, []string{
		"0.00 node 1 is killed; its disk keeps 0 unsynced writes",
		"0.00 node 2 is killed; its disk keeps 0 unsynced writes",
	}, shrunk.Causes)
}
