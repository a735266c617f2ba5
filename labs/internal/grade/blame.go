// The search for the stage at fault. A stage's tests run on top of the student's earlier stages, so
// a mistake in one of those can make them fail. Failed tests are rerun on mixes of the student's
// code and the reference:
//
//	earlier stages       tested stage   shows
//	the reference's      the student's  whether the tested stage is right
//	the student's        the reference  whether an earlier stage is wrong
//	the student's first  either         which one, by bisection
//
// Usually the tested stage is wrong, and the first mix ends the search. Otherwise, the search
// starts with the likely stages, trying each with the reference's code for all the others. A stage
// is likely if it fails its own tests or is known to make another test fail.

package grade

import (
	"regexp"
	"slices"
	"sort"
)

// Blame names an earlier stage whose code makes a test fail.
type Blame struct {
	Stage string // "" if no earlier stage is known to be involved
	// Shared is set if the test fails only when both stages use the student's code. The mistake may
	// then be in either.
	Shared bool
	// OrEarlier is set if Stage makes the test fail only on top of the student's stages that
	// precede Stage. A correct stage can do that if its design exposes a mistake in one of them.
	OrEarlier bool
}

// investigation looks for the causes of the failures on one whole combination.
type investigation struct {
	*walk
	whole    combination
	suspects []string // see built.suspects
	likely   []string // the suspects to try first
}

// alone returns the mix in which only the tested stage uses the student's code.
func (s *investigation) alone() combination { return s.whole.without(s.suspects...) }

// only returns the mix in which only one suspect uses the student's code.
func (s *investigation) only(suspect string) combination {
	others := slices.DeleteFunc(slices.Clone(s.suspects), func(id string) bool { return id == suspect })
	return s.whole.without(slices.Concat(others, s.tested)...)
}

// fails reports whether a test fails on a mix. A mix that doesn't compile proves nothing, unless
// the failure being explained is that the student's code doesn't compile.
func (s *investigation) fails(mix combination, test int) bool {
	if !s.build(mix).compiles {
		return !s.build(s.whole).compiles
	}
	return !s.passes(mix, test)
}

// explain returns the stage that makes a test fail, and whether that excuses the test.
func (s *investigation) explain(test int) (blame Blame, excused bool) {
	if len(s.suspects) == 0 {
		return Blame{}, false
	}
	// The tested stage may depend on helpers from the student's other stages, or on their whole
	// design. In that case, a failure in this mix proves nothing.
	isEntangled := s.build(s.alone()).entangled || s.whole.fallback == OwnDesign
	if s.fails(s.alone(), test) && !isEntangled {
		return Blame{}, false
	}
	passesAlone := s.passes(s.alone(), test)
	for _, id := range s.likely {
		if passesAlone && s.fails(s.only(id), test) {
			s.tryFirst(id)
			return Blame{Stage: id}, true
		}
	}

	if s.fails(s.whole.without(s.tested...), test) {
		i := s.bisect(test, s.tested)
		id := s.suspects[i]
		excused = passesAlone || s.passes(s.whole.without(id), test)
		// A stage that doesn't compile or that hangs at startup makes every test fail. That
		// explains this test's failure only if the test passes without that stage.
		if neverRan(s.peek(s.whole, test)) && !excused {
			return Blame{}, false
		}
		needsOthers := i > 0 && !s.fails(s.only(id), test)
		if !needsOthers {
			s.tryFirst(id)
		}
		return Blame{Stage: id, OrEarlier: needsOthers}, excused
	}

	// Either the test fails only with the student's code on both sides, or it fails intermittently.
	if !passesAlone || !s.isRepeatable(s.alone(), s.whole, test) {
		return Blame{}, false
	}
	return Blame{Stage: s.suspects[s.bisect(test, nil)], Shared: true}, true
}

// isOwnHang reports whether a test has timed out in a place where another test hangs even without
// the earlier stages.
func (s *investigation) isOwnHang(test int) bool {
	result := s.peek(s.whole, test)
	for other := range s.tests {
		alone := s.peek(s.alone(), other)
		bothHang := other != test && result.Outcome == TimedOut && alone.Outcome == TimedOut
		if bothHang && placeOfHang(alone) == placeOfHang(result) && s.peek(s.alone(), test).Outcome == "" {
			return true
		}
	}
	return false
}

// placeOfHang returns the file in which a test was stuck when it timed out, or "". One timeout
// speaks for all others in the same place, because each rerun would take the whole limit.
func placeOfHang(t TestResult) string { return goFile.FindString(t.Message) }

var goFile = regexp.MustCompile(`[\w/]+\.go`)

// tryFirst makes the search start with this suspect for the next test.
func (s *investigation) tryFirst(id string) {
	others := slices.DeleteFunc(slices.Clone(s.likely), func(other string) bool { return other == id })
	s.likely = append([]string{id}, others...)
}

// bisect returns the index of the first suspect that makes a test fail when all later suspects and
// the replaced stages come from the reference. The test must fail with all suspects included.
func (s *investigation) bisect(test int, replaced []string) int {
	return sort.Search(len(s.suspects)-1, func(i int) bool {
		return s.fails(s.whole.without(slices.Concat(s.suspects[i+1:], replaced)...), test)
	})
}
