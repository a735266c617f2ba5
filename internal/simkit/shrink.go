// Shrinking: removing decisions from a failed run as long as it still fails in the same way. This
// is delta debugging: Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input"
// (2002).

package simkit

// Shrinker shrinks lists of decisions of type D.
type Shrinker[D any] struct {
	// Fails replays decisions and reports whether they reproduce the failure. If so, it returns the
	// list to continue with, which may omit decisions that had no effect.
	Fails func([]D) ([]D, bool)
	// Groups are predicates, each of which selects a group of decisions that may be removed. The
	// groups are tried in order. A decision that isn't in any group is never removed.
	Groups []func(D) bool
	// Stop reports whether time has run out.
	Stop func() bool
}

// phases limits the first, coarse pass of Shrink, which removes only parts of at least 1/phases of
// a group. Shrink makes that pass over all groups before it tries smaller parts of any group.
const phases = 16

// Shrink takes a failing list and returns a subset of it that still fails. It first removes large
// parts of each group, then smaller and smaller ones. Unless Stop ends the search early, no single
// decision in a group can be removed from the result.
func (s Shrinker[D]) Shrink(list []D) []D {
	for {
		before := len(list)
		for _, group := range s.Groups {
			list = s.remove(list, group, phases)
		}
		list = s.Pass(list)
		if len(list) == before {
			return list
		}
	}
}

// Pass tries once to remove each part of each group, from the whole group down to single decisions.
// It is for callers that alternate between removing decisions and simplifying them.
func (s Shrinker[D]) Pass(list []D) []D {
	for _, group := range s.Groups {
		list = s.remove(list, group, len(list))
	}
	return list
}

// remove tries to remove all the decisions in a group, then each half, each quarter and so on. It
// stops before the parts get smaller than 1/maxParts of the group. It tries later parts first.
func (s Shrinker[D]) remove(list []D, group func(D) bool, maxParts int) []D {
	total := Count(list, group)
	for size := total; size > 0 && size*maxParts >= total; size /= 2 {
		for end := Count(list, group); end > 0 && !s.Stop(); end -= size {
			candidate := without(list, group, end-size, end)
			if len(candidate) == len(list) {
				continue // an earlier success already removed this part
			}
			if shorter, ok := s.Fails(candidate); ok && len(shorter) < len(list) {
				list = shorter
			}
		}
	}
	return list
}

// without returns a copy of list with some of the group's members removed. It numbers the members
// from 0 and omits those from start (inclusive) to end (exclusive).
func without[D any](list []D, group func(D) bool, start, end int) []D {
	kept := make([]D, 0, len(list))
	index := -1
	for _, d := range list {
		if group(d) {
			index++
			if start <= index && index < end {
				continue
			}
		}
		kept = append(kept, d)
	}
	return kept
}

// Count returns the number of decisions that belong to a group.
func Count[D any](list []D, group func(D) bool) (n int) {
	for _, d := range list {
		if group(d) {
			n++
		}
	}
	return n
}
