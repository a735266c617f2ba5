// The order of the tests for a mechanical mutant. It decides how long a run takes, not which
// mutants survive.

package mutant

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"tinykv/labs/course"
)

// killWeight is the weight that a test gains with a kill. Consecutive mutants change the same
// function, so the test that killed one mutant is likely to kill the next.
const killWeight = 16

// testOrder prefers tests that are short, and tests that have recently killed a mutant. Its methods
// may be called from several goroutines.
type testOrder struct {
	mu        sync.Mutex
	durations map[string]time.Duration // by test: its shortest run that passed
	kills     map[string]float64       // by test: killWeight for each kill; every later kill reduces it by a quarter
}

func newTestOrder() *testOrder {
	return &testOrder{durations: map[string]time.Duration{}, kills: map[string]float64{}}
}

// passed records that a test has passed in the time d.
func (o *testOrder) passed(test string, d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	shortest := cmp.Or(o.durations[test], d) // d, if this is the first run
	o.durations[test] = min(d, shortest)
}

// killed records that a test has killed a mutant.
func (o *testOrder) killed(test string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for name := range o.kills {
		o.kills[name] *= 0.75
	}
	o.kills[test] += killWeight
}

// sort sorts the tests by their expected time for a kill: a test's duration, divided by one plus
// the weight of its kills.
func (o *testOrder) sort(tests []course.Test) {
	o.mu.Lock()
	defer o.mu.Unlock()
	cost := func(t course.Test) float64 { return o.durations[t.Name].Seconds() / (1 + o.kills[t.Name]) }
	slices.SortStableFunc(tests, func(a, b course.Test) int { return cmp.Compare(cost(a), cost(b)) })
}
