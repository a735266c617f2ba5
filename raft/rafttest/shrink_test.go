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
	require.False(t, Replay(run.Decisions, Options{}).clockStopped)
	without := slices.DeleteFunc(run.Decisions, func(d Decision) bool { return d.Verb == VerbTick && d.Node == 2 })
	assert.True(t, Replay(without, Options{}).clockStopped)
}

func TestShrunkLossOfQuorumKeepsTwoCrashes(t *testing.T) {
	w := Scenario{Options: Options{Ticks: 30, LivenessTicks: 100, NoFaults: true, Record: true}}
	list := Run(1, w.Options).Decisions
	list = list[:slices.IndexFunc(list, func(d Decision) bool { return d.Verb == VerbRecover })+1]
	shrunk := w.shrink((&Trace{Decisions: list}).Format()+"crash 1\ncrash 2\n", func() bool { return false })
	assert.Equal(t, "liveness", simkit.Invariant(shrunk.Err))
	assert.Equal(t, []string{"0.00 node 1 is killed; its disk keeps 0 unsynced writes",
		"0.00 node 2 is killed; its disk keeps 0 unsynced writes"}, shrunk.Causes)
}
