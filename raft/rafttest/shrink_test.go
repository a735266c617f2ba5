package rafttest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/sim/simkit"
)

func TestReplayNoticesAStoppedClock(t *testing.T) {
	run := Run(1, Options{Ticks: 50, Record: true})
	require.False(t, replay(1, run.Decisions, Options{}).clockStopped)
	without := slices.DeleteFunc(run.Decisions, func(d Decision) bool { return d.Verb == VerbTick && d.Node == 2 })
	assert.True(t, replay(1, without, Options{}).clockStopped)
}

func TestShrunkLossOfQuorumKeepsTwoCrashes(t *testing.T) {
	opts := Options{Ticks: 30, LivenessTicks: 100, NoFaults: true, Record: true}
	list := Run(1, opts).Decisions
	recovery := slices.IndexFunc(list, func(d Decision) bool { return d.Verb == VerbRecover })
	crashes := []simkit.Step{{Decision: "crash 1"}, {Decision: "crash 2"}}
	trace := simkit.Trace{Steps: append(steps(list[:recovery+1]), crashes...)}

	shrunk := shrinkTrace(trace, opts, func() bool { return false })
	assert.Equal(t, "liveness", simkit.Invariant(shrunk.Err))
	assert.Equal(t, []string{
		"0.00 node 1 is killed; its disk keeps 0 unsynced writes",
		"0.00 node 2 is killed; its disk keeps 0 unsynced writes",
	}, shrunk.Causes)
}
