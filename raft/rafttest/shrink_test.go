package rafttest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// shrinkNumbers shrinks the numbers below 100. A list fails if it has 17 and 80.
func shrinkNumbers(group func(int) bool, replays int) []int {
	var list []int
	for i := range 100 {
		list = append(list, i)
	}
	return Shrinker[int]{
		Fails: func(list []int) ([]int, bool) {
			replays--
			return list, slices.Contains(list, 17) && slices.Contains(list, 80)
		},
		Groups: []func(int) bool{group},
		Stop:   func() bool { return replays == 0 },
	}.Shrink(list)
}

func anyNumber(int) bool { return true }

func TestShrinkKeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	assert.Equal(t, []int{17, 80}, shrinkNumbers(anyNumber, 100))
}

func TestShrinkKeepsDecisionsOutsideTheGroups(t *testing.T) {
	assert.Equal(t, []int{0, 1, 17, 80}, shrinkNumbers(func(n int) bool { return n > 1 }, 100))
}

func TestStoppedShrinkReturnsAFailingList(t *testing.T) {
	list := shrinkNumbers(anyNumber, 6)
	assert.Subset(t, list, []int{17, 80})
	assert.Len(t, list, 50)
}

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
	assert.Equal(t, "liveness", Invariant(shrunk.Err))
	assert.Equal(t, []string{"0.00 node 1 is killed; its disk keeps 0 unsynced writes",
		"0.00 node 2 is killed; its disk keeps 0 unsynced writes"}, shrunk.Causes)
}
