package rafttest

import (
	"errors"
	"slices"

	"tinykv/raft"
)

// Shrinking: removing decisions from a failed run as long as it fails in the same way. This is delta debugging: Zeller and
// Hildebrandt, "Simplifying and Isolating Failure-Inducing Input" (2002).

// Shrinker shrinks lists of decisions of type D, for this simulator or another one.
type Shrinker[D any] struct {
	// Fails replays decisions, and reports whether they give the failure. If so, it returns the list to continue with. That list may
	// omit decisions that had no effect.
	Fails func([]D) ([]D, bool)
	// Groups select decisions that may be removed. They are tried in this order.
	Groups []func(D) bool
	// Stop reports whether the time is up.
	Stop func() bool
}

// phases limits the first pass: Shrink divides every group into at most this many parts before it divides any group further.
const phases = 16

// Shrink returns a part of a failing list that fails too. It first removes whole phases of the run, then smaller and smaller
// parts of each group. Unless it is stopped, no single decision of a group can be removed from the result.
func (s Shrinker[D]) Shrink(list []D) []D {
	for before := len(list) + 1; len(list) < before; {
		before = len(list)
		for _, group := range s.Groups {
			list = s.remove(list, group, phases)
		}
		for _, group := range s.Groups {
			list = s.remove(list, group, len(list))
		}
	}
	return list
}

// remove tries to remove all decisions of a group, then halves, quarters and so on, down to a division into maxParts.
func (s Shrinker[D]) remove(list []D, group func(D) bool, maxParts int) []D {
	total := count(list, group)
	for size := total; size > 0 && size*maxParts >= total; size /= 2 {
		for end := count(list, group); end > 0 && !s.Stop(); end -= size {
			n := 0
			candidate := make([]D, 0, len(list))
			for _, d := range list {
				if group(d) {
					if n++; end-size < n && n <= end {
						continue
					}
				}
				candidate = append(candidate, d)
			}
			if len(candidate) == len(list) {
				continue // an earlier success has removed this part too
			}
			if shorter, ok := s.Fails(candidate); ok && len(shorter) < len(list) {
				list = shorter
			}
		}
	}
	return list
}

func count[D any](list []D, group func(D) bool) (n int) {
	for _, d := range list {
		if group(d) {
			n++
		}
	}
	return n
}

// Invariant returns the name of the invariant that an error is about, or "".
func Invariant(err error) string {
	var f Failure
	errors.As(err, &f)
	return f.Invariant
}

// Shrunk is a failed run after shrinking. Its event log includes the states of the nodes, for a Timeline.
type Shrunk struct {
	Outcome
	Before int // how many causes there were
}

// isCause reports whether a decision is a fault or a client's call. A message that is never delivered needs no decision.
func isCause(d Decision) bool {
	return d.Crash != nil || !slices.Contains([]Verb{VerbStart, VerbTick, VerbDeliver, VerbSynced, VerbApply, VerbReport, VerbHeal,
		VerbRecover}, d.Verb)
}

// shrink implements Simulation.Shrink.
func (w *Scenario) shrink(text string, stop func() bool) Shrunk {
	trace, _ := ParseTrace(text) // it has been replayed
	opts := w.Options
	original := Replay(trace.Decisions, opts)
	invariant := Invariant(original.Err)
	// Correct code must pass the shrunk trace. So the trace must keep the invariant's assumptions: running clocks for leases, and
	// the same running nodes for liveness.
	needsClocks := invariant == "linearizable-read" && opts.Config.ReadMode == raft.ReadLease
	list := Shrinker[Decision]{
		Fails: func(list []Decision) ([]Decision, bool) {
			p := Replay(list, opts)
			fair := !(needsClocks && p.clockStopped) && (invariant != "liveness" || p.down&^original.down == 0)
			return p.Decisions, fair && Invariant(p.Err) == invariant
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
	s := Shrunk{Outcome: newOutcome(Replay(list, opts).Result), Before: count(original.Decisions, isCause)}
	s.Decisions = len(list)
	s.Causes = causes(list)
	return s
}
