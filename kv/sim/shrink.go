// Shrinking a failed run: removing decisions as long as the same invariant is still violated. The
// shrunk run is then drawn on a page. The second half of the file logs the replicas' states for
// that page.

package sim

import (
	"slices"

	"tinykv/internal/simkit"
	"tinykv/raft/rafttest"
)

func isClientCall(d Decision) bool { return d.Verb == VerbCall }

// isCause reports whether a decision is a fault or a request from a client or an operator.
func isCause(d Decision) bool {
	return d.Verb != VerbStart && d.Verb != VerbHeal && d.Verb != VerbLiveness
}

// isFault reports whether a decision is a fault or a request from an operator.
func isFault(d Decision) bool { return isCause(d) && !isClientCall(d) }

// isRemovable is false for each store's first start and for the end of the fault phase.
func isRemovable(d Decision) bool {
	firstStart := d.Verb == VerbStart && d.At == 0
	return !firstStart && d.Verb != VerbLiveness
}

// isCheckedAfterTheEnd reports whether an invariant is checked only after a trace ends.
func isCheckedAfterTheEnd(invariant string) bool {
	return slices.Contains([]string{"liveness", "converge", "locks"}, invariant)
}

// shrinker holds the state for shrink.
type shrinker struct {
	cluster   func(seed uint64) *Cluster
	stop      func() bool
	invariant string
	shortest  int    // the length of the shortest failing list
	seed      uint64 // the seed that makes that list fail

	// A race often disappears when an unrelated decision is removed, because later messages get
	// different delays. Another seed may bring it back.
	otherSeeds int    // a list gets this many, scaled by the fraction of decisions it removes
	lastSeed   uint64 // the other seeds are 1, 2, 3, ...; this is the last one used
}

// shrink starts over with more seeds as long as a trace has more than fewCauses faults and
// requests.
const (
	fewCauses     = 10
	minOtherSeeds = 16
	maxOtherSeeds = 4096
)

// shrink shrinks the decisions of a failed run. The result may use a different seed.
func shrink(seed uint64, decisions []Decision, cluster func(seed uint64) *Cluster, stop func() bool) simkit.Shrunk {
	s := &shrinker{cluster: cluster, stop: stop, shortest: len(decisions), seed: seed}
	s.invariant = simkit.Invariant(s.replay(seed, decisions).Err)
	search := simkit.Shrinker[Decision]{
		Fails:  s.fails,
		Groups: []func(Decision) bool{isRemovable, isFault, isClientCall},
		Stop:   stop,
	}

	list := decisions
	for s.otherSeeds = minOtherSeeds; s.otherSeeds <= maxOtherSeeds; s.otherSeeds *= 4 {
		list = search.Shrink(list)
		if simkit.Count(list, isCause) <= fewCauses {
			break
		}
	}

	// Replay the result once more, with the full event log.
	c := cluster(s.seed)
	c.opts.LogEvents = true
	c.recording = true
	c.states = map[*replicaState]string{}
	res := c.replay(list)
	out := res.Outcome
	out.Steps = steps(list) // excludes the calls that check liveness after the list ends
	if isCheckedAfterTheEnd(s.invariant) {
		// Any other calls would also expose such a failure, but these calls may cause other
		// failures.
		isListedCause := func(d Decision) bool { return isCause(d) && d.At <= c.replayEnd }
		out.Causes = out.Causes[:simkit.Count(res.Decisions, isListedCause)]
	}
	return simkit.Shrunk{Outcome: out, CausesBefore: simkit.Count(decisions, isCause)}
}

func (s *shrinker) replay(seed uint64, list []Decision) Result {
	c := s.cluster(seed)
	c.recording = true
	return c.replay(list)
}

// fails implements simkit.Shrinker.Fails. The list it returns is never longer, so the search always
// continues with it.
func (s *shrinker) fails(list []Decision) ([]Decision, bool) {
	// A replay takes about as long no matter what was removed, so large removals get most of the
	// seeds.
	removed := s.shortest - len(list)
	otherSeeds := s.otherSeeds * removed / s.shortest

	seed := s.seed
	for tried := 0; tried <= otherSeeds && !s.stop(); tried++ {
		if used, ok := s.failsWith(seed, list); ok {
			s.shortest = len(used)
			s.seed = seed
			return used, true
		}
		s.lastSeed++
		seed = s.lastSeed
	}
	return nil, false
}

// failsWith reports whether a list violates the same invariant with the given seed. If so, it
// returns the list to continue with, which omits the decisions that didn't apply if the failure
// doesn't need them.
func (s *shrinker) failsWith(seed uint64, list []Decision) ([]Decision, bool) {
	res := s.replay(seed, list)
	switch {
	case simkit.Invariant(res.Err) != s.invariant:
		return nil, false
	case isCheckedAfterTheEnd(s.invariant):
		return list, true
	}
	if len(res.Decisions) < len(list) { // res.Decisions holds only the decisions that were carried out
		shorter := s.replay(seed, res.Decisions)
		if simkit.Invariant(shorter.Err) == s.invariant {
			return res.Decisions, true
		}
	}
	// After a trace ends, clients make new calls to check liveness. These must not take the place
	// of calls that were removed.
	return list, len(res.Decisions) <= len(list)
}

// logDetail adds a line to the event log, but only if the run is being drawn on a page.
func (c *Cluster) logDetail(p *process, format string, args ...any) {
	if c.states != nil {
		c.logf(p, format, args...)
	}
}

// logStates logs the state of each replica that has changed, if the run is being drawn.
func (p *process) logStates() {
	c := p.c
	if c.states == nil {
		return
	}
	for _, r := range p.replicas {
		if state := r.describeState(); state != c.states[r] {
			c.states[r] = state
			c.logf(p, "region %d %s", r.id, state)
		}
	}
}

// describeState returns a replica's state, or "" if the store has never had the replica. It omits
// the log if the store is down.
func (r *replicaState) describeState() string {
	if !r.p.Running() {
		return r.describeWithoutLog("down")
	}
	log, exists, err := r.p.Log.State(r.id)
	if !exists || err != nil {
		return r.describeWithoutLog("absent")
	}
	role := "non-leader"
	if r.view.Leads() && r.view.Term == log.Hard.Term {
		role = "leader"
	}
	commit := max(log.Hard.Commit, r.applied)
	termAt := func(index uint64) (uint64, error) { return r.p.Log.Term(r.id, index) }
	return rafttest.FormatState(role, log.Hard.Term, commit, log.Truncated.Index+1, log.Last.Index, termAt)
}

// describeWithoutLog returns a state with an empty log, or "" if no state has been logged yet.
func (r *replicaState) describeWithoutLog(role string) string {
	if r.p.c.states[r] == "" {
		return ""
	}
	const committed, first, last = 0, 1, 0 // no entries, so FormatState doesn't need a term function
	return rafttest.FormatState(role, r.durable.hard.Term, committed, first, last, nil)
}
