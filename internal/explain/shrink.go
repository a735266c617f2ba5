// Shrinking a generated case to fewer steps and smaller choices.

package explain

import (
	"slices"

	"tinykv/internal/simkit"
)

const (
	// shrinkEvents is the event budget for all of a shrinker's runs: a few seconds of work.
	shrinkEvents = 200_000
	// A run is abandoned once it exceeds twice the smallest failure's event count plus spareEvents.
	// Such a run has hit a different bug and would produce a worse report.
	spareEvents = 2_000
)

// shrinker searches for a smaller failing case.
type shrinker struct {
	test     func(*Case)
	smallest *Case
	budget   int // how many more times the test may run
	events   int // how many more events those runs may use
}

// shrink returns a smaller failing case. budget limits the number of test runs, and shrinkEvents
// limits their events. A time limit would make the report depend on the machine.
func (c *Case) shrink(test func(*Case), budget int) *Case {
	if c.large > 0 {
		budget /= largeCost
	}
	s := &shrinker{test: test, smallest: c, budget: budget, events: shrinkEvents}
	for {
		before := s.smallest
		s.removeSteps()
		s.lowerChoices()
		if s.smallest == before { // this pass didn't find a smaller case
			return s.smallest
		}
	}
}

func (s *shrinker) exhausted() bool { return s.budget <= 0 || s.events <= 0 }

// try runs a case with the given choices. If the case fails and is smaller, it becomes the new
// smallest case and try returns true.
func (s *shrinker) try(given []choices) bool {
	if s.exhausted() {
		return false
	}
	s.budget--
	next := s.smallest.replay(given)
	next.maxEvents = 2*s.smallest.events + spareEvents
	failed := next.fails(s.test)
	s.events -= next.events
	if !failed || next.isTooLong() {
		return false
	}
	smaller := slices.Compare(next.size(), s.smallest.size()) < 0
	if !smaller {
		return false
	}
	s.smallest = next
	return true
}

// removeSteps tries to remove steps: first all of them, then smaller and smaller groups, down to
// single steps. Choices made outside loops are kept.
func (s *shrinker) removeSteps() {
	fails := func(given []choices) ([]choices, bool) {
		ok := s.try(given)
		return s.smallest.made, ok
	}
	isStep := func(c choices) bool { return c.step }
	steps := simkit.Shrinker[choices]{Fails: fails, Groups: []func(choices) bool{isStep}, Stop: s.exhausted}
	steps.Pass(s.smallest.made)
}

// lowerChoices tries to lower each choice. Each success replaces s.smallest with a case that may
// have fewer groups or choices, so the loops recheck their bounds on every iteration.
func (s *shrinker) lowerChoices() {
	for i := 0; i < len(s.smallest.made); i++ {
		for j := 0; i < len(s.smallest.made) && j < len(s.smallest.made[i].values); j++ {
			s.lowerChoice(i, j)
		}
	}
}

// lowerChoice tries a few smaller values for choice j of group i.
func (s *shrinker) lowerChoice(i, j int) {
	value := s.smallest.made[i].values[j]
	if value == 0 {
		return
	}
	for _, smaller := range slices.Compact([]int{0, value / 2, value - 1}) {
		given := slices.Clone(s.smallest.made)
		given[i].values = slices.Clone(given[i].values)
		given[i].values[j] = smaller
		if s.try(given) {
			return
		}
	}
}

// size orders cases by the number of steps, then by the sum of the choices.
func (c *Case) size() []int {
	sum := 0
	for _, s := range c.made {
		for _, v := range s.values {
			sum += v
		}
	}
	return []int{len(c.made), sum}
}
