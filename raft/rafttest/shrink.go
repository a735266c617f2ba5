package rafttest

import (
	"slices"

	"tinykv/kv/sim/simkit"
	"tinykv/raft"
)

// isCause reports whether a decision is a fault or a client's call. A message that is never
// delivered needs no decision.
func isCause(d Decision) bool {
	return d.Crash != nil ||
		!slices.Contains([]Verb{VerbStart, VerbTick, VerbDeliver, VerbSynced, VerbApply, VerbReport, VerbHeal,
			VerbRecover}, d.Verb)
}

// shrink implements simkit.Simulation.Shrink.
func (w *Scenario) shrink(text string, stop func() bool) simkit.Shrunk {
	trace, _ := ParseTrace(text) // it has been replayed
	opts := w.Options
	original := Replay(trace.Decisions, opts)
	invariant := simkit.Invariant(original.Err)
	// Correct code must pass the shrunk trace. So the trace must keep the invariant's assumptions:
	// running clocks for leases, and the same running nodes for liveness.
	needsClocks := invariant == "linearizable-read" && opts.Config.ReadMode == raft.ReadLease
	list := simkit.Shrinker[Decision]{
		Fails: func(list []Decision) ([]Decision, bool) {
			p := Replay(list, opts)
			fair := !(needsClocks && p.clockStopped) && (invariant != "liveness" || p.down&^original.down == 0)
			return p.Decisions, fair && simkit.Invariant(p.Err) == invariant
		},
		Groups: []func(Decision) bool{
			isCause,
			func(d Decision) bool { return d.Verb == VerbDeliver },
			func(d Decision) bool {
				return (d.Verb != VerbStart || d.At > 0) && (d.Verb != VerbTick || !needsClocks)
			},
		},
		Stop: stop,
	}.Shrink(original.Decisions)

	opts.Trace, opts.logStates = true, true
	s := simkit.Shrunk{Outcome: newOutcome(Replay(list, opts).Result), Before: len(causes(original.Decisions))}
	s.Decisions = len(list)
	s.Causes = causes(list)
	return s
}
