// Script: a stage's generated test, and the steps of a single case.

package storemodel

import (
	"cmp"
	"slices"
	"testing"

	"tinykv/internal/explain"
	"tinykv/kv/raftstore/store"
)

// Script describes what a stage's generated test covers.
type Script struct {
	Stage string
	// Rules are the stage's rules. A failure cites the one named by the failed check, if any.
	Rules []explain.Rule
	// Events are used in addition to writes, ticks, crashes and network faults. Repeat one to make
	// it more likely.
	Events []Event
	// Config sets the options that the stage needs; the rest are drawn. It may be nil.
	Config func(cfg *store.Config)
}

// Event is one step of a script. It draws its own arguments, acts on world.region and world.victim,
// and is valid in any state.
type Event func(*world)

const (
	electionTicks  = 4
	compactEntries = 3 // Limits.CompactEntries in cases with short logs

	// untilIdle, used as a number of turns per store, means "until the stores are idle". It is also
	// the maximum number of such turns. Large cases have a higher limit; see world.run.
	untilIdle = 300
)

// Run runs generated scripts.
func (s Script) Run(t *testing.T) {
	t.Helper()
	// After the first failure, all further cases are attempts to shrink it. Two things save time:
	// the attempts skip w.finish if the first failure came before it, and only the attempts record
	// the stores' effects for the report.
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
		quiet := !shrinking
		w := newWorld(c, s, quiet)
		w.runSteps()
		scriptEnded = true
		if needsFinish {
			w.finish()
		}
		passed = true
	})
}

// runSteps draws a case's events and gives the stores some turns after each one.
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
		linesBefore := len(w.story)
		event := explain.Pick(w.c, events...)
		event(w)
		if turns != untilIdle && len(w.story) > linesBefore {
			w.add("; then only " + count(turns, "turn"))
		}
		w.run(turns)
	}
}
