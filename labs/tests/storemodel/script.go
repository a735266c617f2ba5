// Script: the generated test of a stage, and the steps of one case.

package storemodel

import (
	"cmp"
	"slices"
	"testing"

	"tinykv/kv/raftstore/store"
	"tinykv/labs/tests/explain"
)

// Script says what the generated test of a stage is about.
type Script struct {
	Stage string
	// Rules are the rules of the stage. A failure cites the one that its check names, or else the
	// last one.
	Rules []explain.Rule
	// Events are added to writes, ticks, crashes and faults of the network. Repeat one to make it
	// more likely.
	Events []Event
	// Config sets the options that the stage needs. The others are drawn. It may be nil.
	Config func(cfg *store.Config)
}

// Event is one step of a script. It draws its own arguments, concerns world.region and
// world.victim, and makes sense in any state.
type Event func(*world)

const (
	electionTicks  = 4
	compactEntries = 3
	untilIdle      = 300 // turns of each store
)

// Run runs generated scripts.
func (s Script) Run(t *testing.T) {
	t.Helper()
	// After the first failure, the cases that run are attempts to shrink it. They are many, so they
	// end as early as that failure did. Only they record their effects, which takes time.
	shrinking := false
	needsFinish := true
	explain.Generate(t, s.Stage, explain.Cases(267), func(c *explain.Case) {
		scriptEnded := false
		passed := false
		defer func() {
			if !shrinking && !passed {
				shrinking = true
				needsFinish = scriptEnded
			}
		}()
		w := newWorld(c, s, !shrinking)
		w.runSteps()
		scriptEnded = true
		if needsFinish {
			w.finish()
		}
		passed = true
	})
}

// runSteps draws the events of a case, and gives the stores some turns after each.
func (w *world) runSteps() {
	events := slices.Concat([]Event{Write, Write, tick, tick, cut, heal, late, crash}, w.script.Events)
	steps := 20
	if w.c.Large() {
		events = w.withLargeEvents(events)
		steps = cmp.Or(w.size.steps, largeSteps)
	}
	for range w.c.Steps(steps) {
		w.ForgetSteps(0)
		turns := explain.Pick(w.c, untilIdle, untilIdle, untilIdle, untilIdle, untilIdle, 0, 0, 1, 2, 3)
		w.focus()
		said := len(w.story)
		event := explain.Pick(w.c, events...)
		event(w)
		if turns != untilIdle && len(w.story) > said {
			w.add("; then only " + count(turns, "turn"))
		}
		w.run(turns)
	}
}
