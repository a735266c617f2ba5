// Which decisions the shrinker may remove from a failed run.

package rafttest

import (
	"slices"

	"tinykv/kv/sim/simkit"
	"tinykv/raft"
)

// isCause reports whether a decision is a fault or a client's call. A message that is never
// delivered needs no decision.
func isCause(d Decision) bool {
	switch d.Verb {
	case VerbStart, VerbTick, VerbDeliver, VerbSynced, VerbApply, VerbReport, VerbHeal, VerbRecover:
		return d.Crash != nil
	}
	return true
}

func isDelivery(d Decision) bool { return d.Verb == VerbDeliver }

// shrinkTrace shrinks a trace whose replay fails. Correct code must pass the shrunk trace.
// Therefore shrinking preserves what the broken invariant assumes: running clocks for leases, and
// running nodes for liveness.
func shrinkTrace(trace simkit.Trace, opts Options, stop func() bool) simkit.Shrunk {
	decisions, _ := simkit.ParseDecisions(trace, parseDecision) // the replay has checked them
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
			return d.At > 0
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

	opts.LogEvents = true
	opts.logStates = true
	return simkit.Shrunk{
		Outcome:      replay(trace.Seed, shortest, opts).Outcome,
		CausesBefore: simkit.Count(original.Decisions, isCause),
	}
}
