// Which decisions the shrinker may remove from a failed run.

package rafttest

import (
	"slices"

	"tinykv/internal/simkit"
	"tinykv/raft"
)

// isCause reports whether a decision is a fault or a client call, and so a possible cause of a
// failure. The other decisions are normal cluster activity, unless a crash interrupts them.
func isCause(d Decision) bool {
	switch d.Verb {
	case VerbStart, VerbTick, VerbDeliver, VerbSynced, VerbApply, VerbReport, VerbHeal, VerbRecover:
		return d.Crash != nil
	}
	return true
}

func isDelivery(d Decision) bool { return d.Verb == VerbDeliver }

// shrinkTrace removes decisions from a trace that fails on replay, as long as the same invariant is
// still violated.
//
// Correct code must pass the shrunk trace. But removing ticks stops a node's clock, and then even
// correct code can serve a stale read under a lease. Removing a start leaves a node down, and then
// even correct code may fail to make progress. So if a lease read failed, the clocks must keep
// running. If liveness failed, every node that was running at the end of the original trace must
// still be running.
func shrinkTrace(trace simkit.Trace, opts Options, stop func() bool) simkit.Shrunk {
	decisions, _ := simkit.ParseDecisions(trace, parseDecision) // an earlier replay parsed them without error
	original := replay(trace.Seed, decisions, opts)
	invariant := simkit.Invariant(original.Err)
	needsClocks := invariant == "linearizable-read" && opts.Config.ReadMode == raft.ReadLease
	wasRunning := func(id uint64) bool { return !slices.Contains(original.down, id) }

	fails := func(list []Decision) ([]Decision, bool) {
		res := replay(trace.Seed, list, opts)
		if needsClocks && res.clockStopped {
			return nil, false
		}
		if invariant == "liveness" && slices.ContainsFunc(res.down, wasRunning) {
			return nil, false
		}
		return res.Decisions, simkit.Invariant(res.Err) == invariant
	}
	isRemovable := func(d Decision) bool {
		switch d.Verb {
		case VerbStart:
			return d.At > 0 // each node's first start, at time 0, must be kept
		case VerbTick:
			return !needsClocks
		}
		return true
	}
	shrinker := simkit.Shrinker[Decision]{
		Fails:  fails,
		Groups: []func(Decision) bool{isCause, isDelivery, isRemovable},
		Stop:   stop,
	}
	shortest := shrinker.Shrink(original.Decisions)

	// Replay the result once more, with a detailed event log for the report.
	opts.LogEvents = true
	opts.logStates = true
	return simkit.Shrunk{
		Outcome:      replay(trace.Seed, shortest, opts).Outcome,
		CausesBefore: simkit.Count(original.Decisions, isCause),
	}
}
