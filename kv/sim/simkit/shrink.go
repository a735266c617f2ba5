// Shrinking: removing decisions from a failed run as long as it fails in the same way. This is
// delta debugging: Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input"
// (2002).

package simkit

// Shrinker shrinks lists of decisions of type D.
type Shrinker[D any] struct {
	// Fails replays decisions, and reports whether they give the failure. If so, it returns the
	// list to continue with. That list may omit decisions that had no effect.
	Fails func([]D) ([]D, bool)
	// Groups select decisions that may be removed. They are tried in this order.
	Groups []func(D) bool
	// Stop reports whether the time is up.
	Stop func() bool
}

// phases limits the first pass: Shrink divides every group into at most this many parts before it
// divides any group further.
const phases = 16

// Shrink returns a part of a failing list that fails too. It first removes whole phases of the run,
// then smaller and smaller parts of each group. Unless it is stopped, no single decision of a group
// can be removed from the result.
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
// It is for a caller that takes turns between removing decisions and simplifying them.
func (s Shrinker[D]) Pass(list []D) []D {
	for _, group := range s.Groups {
		list = s.remove(list, group, len(list))
	}
	return list
}

// remove tries to remove all decisions of a group, then halves, quarters and so on, down to a
// division into maxParts. It tries the later parts first.
func (s Shrinker[D]) remove(list []D, group func(D) bool, maxParts int) []D {
	total := Count(list, group)
	for size := total; size > 0 && size*maxParts >= total; size /= 2 {
		for end := Count(list, group); end > 0 && !s.Stop(); end -= size {
			candidate := without(list, group, end-size, end)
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

// without returns a copy of list without the members of the group that have the indexes from start
// up to end within the group.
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
