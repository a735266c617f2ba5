// Generated cases: a test draws its inputs from a seed, and a failure is shrunk to a few steps.

package explain

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/simkit"
)

// maxReportLines limits the length of a generated case's report. The grader shows what fits on the
// screen and saves the full report to a file.
const maxReportLines = 300

// Generate runs test once for each of n seeds (see simkit.Seeds). The test draws its inputs from c
// and uses c in place of t:
//
//	explain.Generate(t, "3ca", 500, func(c *explain.Case) {
//		h := newHarness(c, rule) // the direct tests' harness, so failures use their notation
//		for range c.Steps(20) {
//			key := explain.Pick(c, "a", "", "a\x00")
//			// Call the code and compare everything observable against a model.
//		}
//	})
//
// Generate shrinks the first case that fails or panics: it reruns the test with fewer steps and
// smaller choices, as Hypothesis does (MacIver and Donaldson, ECOOP 2020). The test must therefore
// depend only on its choices and list the simplest alternative first. The report shows the smallest
// case's failure and the command that replays the seed.
func Generate(t *testing.T, stage string, n int, test func(c *Case)) {
	t.Helper()
	for seed, c := range cases(t, n) {
		if !c.fails(test) {
			continue
		}
		// A case that hit a stub doesn't need shrinking: the panic names the missing function.
		if strings.Contains(fmt.Sprint(c.panicked), "is not implemented") {
			panic(c.panicked)
		}
		simkit.Found(t, report(c.description(), t, stage, seed))
		if c.Reported != nil {
			c.Reported()
		}
		maxRuns := 300 + 3*n // a few times the cost of a passing test
		c = c.shrink(test, maxRuns)
		simkit.Reported(func() { c.replay(c.made).fails(test) }) // only for its output
		if c.Reported != nil {
			c.Reported()
		}
		if c.failure == "" {
			// The code panicked. Print the report and rerun the smallest case without recovering,
			// so that the panic keeps its stack trace.
			t.Log(report(c.description(), t, stage, seed))
			c.replay(c.made).run(test)
			panic(c.panicked)
		}
		t.Fatal(report(c.failure, t, stage, seed))
	}
}

// description returns the text of the case's failure or panic.
func (c *Case) description() string {
	if c.failure != "" {
		return c.failure
	}
	return message("The code panics.", strings.Join(c.logged, "\n"), "no panic", fmt.Sprint(c.panicked))
}

// cases yields the small case for each seed, followed by the large cases. The caller must run each
// case before taking the next, because a seed gets a large case only if the test asked for large
// cases while running the small one (Case.asked).
func cases(t *testing.T, n int) iter.Seq2[uint64, *Case] {
	return func(yield func(uint64, *Case) bool) {
		var large []uint64
		first, count := simkit.Seeds(n)
		for seed := first; seed < first+count; seed++ {
			c := &Case{TB: t, rng: rand.New(rand.NewPCG(seed, 0))}
			if !yield(seed, c) {
				return
			}
			if c.asked && largeNumber(seed) > 0 {
				large = append(large, seed)
			}
		}
		for _, seed := range large {
			c := &Case{TB: t, rng: rand.New(rand.NewPCG(seed, 1)), large: largeNumber(seed)}
			if !yield(seed, c) {
				return
			}
		}
	}
}

// Cases returns n, or a fifth of n under go test -short. The grader runs all n.
func Cases(n int) int {
	if testing.Short() {
		return n / 5
	}
	return n
}

// report cuts the middle out of a long failure and adds the replay command.
func report(failure string, t testing.TB, stage string, seed uint64) string {
	lines := strings.Split(strings.TrimSpace(failure), "\n")
	if cut := len(lines) - maxReportLines; cut > 0 {
		const head = 8                                            // lines kept before the gap
		omitted := cut + 1                                        // one more, to make room for the marker
		marker := fmt.Sprintf("%14s(%d more lines)", "", omitted) // indented like the text of a part
		lines = slices.Replace(lines, head, head+omitted, marker)
	}
	command := simkit.GradedCommand(stage, t.Name(), seed)
	if stage == "" { // no stage grades this test
		command = simkit.ReplayCommand(t.Name(), seed)
	}
	return strings.Join(lines, "\n") + "\n    replay:   " + command
}

// Case is one run of a generated test. It is a testing.TB on which any failure ends the case.
type Case struct {
	testing.TB
	// Reported, if set by the test, is called for the first failing case and for the result of
	// shrinking it. It can write details to a file.
	Reported func()

	// A case draws its choices from rng. A replay has no rng and reads its choices from given.
	rng   *rand.Rand
	given []choices // a replay's remaining groups; given[0] is the current group
	made  []choices // the groups drawn so far; the last one is the current group

	large int  // the large case's number, or 0: see large.go
	asked bool // the test has asked whether the case is large

	events    int // how much work the case has done: see Spend
	maxEvents int // during shrinking, a case that exceeds this is abandoned; 0 means no limit

	logged   []string // for reporting a panic
	cleanups []func()
	failure  string // the text of the first failure, or ""
	panicked any    // the recovered panic value, or nil; Fatal panics too
}

// choices is a group of drawn numbers: either those for one step, or those drawn before, between or
// after the step loops.
type choices struct {
	step   bool // the group belongs to a step, so shrinking may remove it
	values []int
}

// Spend counts events, such as delivered messages. A harness must call it, from the test's
// goroutine, in every loop whose length depends on the code under test. Shrinking has an event
// budget because, in a livelock, one step can cost as much as thousands of cases.
func (c *Case) Spend(events int) {
	c.events += events
	if c.isTooLong() {
		c.Fatal("The case is far longer than the failure that is being shrunk.")
	}
}

func (c *Case) isTooLong() bool { return c.maxEvents > 0 && c.events > c.maxEvents }

// IntN draws a number from 0 to n-1. It shrinks towards 0.
func (c *Case) IntN(n int) int {
	current := &c.made[len(c.made)-1]
	drawn := len(current.values)
	v := 0 // a replay chooses 0 once the given choices run out
	switch {
	case c.rng != nil:
		v = c.rng.IntN(n)
	case len(c.given) > 0 && drawn < len(c.given[0].values):
		v = c.given[0].values[drawn] % n
	}
	current.values = append(current.values, v)
	return v
}

// OneIn returns true one time in n. It shrinks towards false.
func (c *Case) OneIn(n int) bool { return c.IntN(n) == n-1 }

// Pick draws one of the alternatives. Repeat one to make it more likely. It shrinks towards the
// first.
func Pick[T any](c *Case, alternatives ...T) T { return alternatives[c.IntN(len(alternatives))] }

// Steps yields 0 to n-1. Shrinking removes iterations along with their choices, so a step must make
// sense in any state. A test may have several loops in sequence, but must not nest them.
func (c *Case) Steps(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		moreGiven := func() bool { return len(c.given) > 1 && c.given[1].step }
		for i := range n {
			if c.rng == nil && !moreGiven() {
				break // the replay has no more steps
			}
			c.begin(true)
			if !yield(i) {
				break
			}
		}

		// Skip any given steps that the loop didn't reach.
		for moreGiven() {
			c.given = c.given[1:]
		}
		c.begin(false)
	}
}

// begin starts the next group of choices, which is a step if step is true. A replay moves on to its
// next given group.
func (c *Case) begin(step bool) {
	c.made = append(c.made, choices{step: step})
	c.given = c.given[min(1, len(c.given)):]
}

// replay returns a case that makes the given choices and chooses 0 when they run out.
func (c *Case) replay(given []choices) *Case { return &Case{TB: c.TB, given: given, large: c.large} }

// run runs the test and then its cleanups. It doesn't recover from panics.
func (c *Case) run(test func(*Case)) {
	c.made = []choices{{}} // the group of choices before the first step
	defer func() {
		for _, f := range slices.Backward(c.cleanups) {
			f()
		}
	}()
	test(c)
}

// fails runs the case and reports whether it failed or panicked.
func (c *Case) fails(test func(*Case)) (failed bool) {
	defer func() {
		c.panicked = recover()
		failed = c.panicked != nil || c.failure != ""
	}()
	c.run(test)
	return false
}

// Fatal ends the case with a failure.
func (c *Case) Fatal(args ...any) {
	if c.failure == "" {
		c.failure = fmt.Sprintln(args...)
	}
	panic("the generated case has failed")
}

// Fatalf is like Fatal.
func (c *Case) Fatalf(format string, args ...any) { c.Fatal(fmt.Sprintf(format, args...)) }

// Error is like Fatal.
func (c *Case) Error(args ...any) { c.Fatal(args...) }

// Errorf is like Fatal.
func (c *Case) Errorf(format string, args ...any) { c.Fatalf(format, args...) }

// Fail is like Fatal.
func (c *Case) Fail() { c.Fatal("The case has failed.") }

// FailNow is like Fatal.
func (c *Case) FailNow() { c.Fail() }

// Failed reports whether the case has failed.
func (c *Case) Failed() bool { return c.failure != "" }

// Helper does nothing: the report names the line that calls Generate.
func (c *Case) Helper() {}

// Log does nothing.
func (c *Case) Log(...any) {}

// Logf records a step for use in a panic report. History.Logf calls it.
func (c *Case) Logf(format string, args ...any) {
	c.logged = append(c.logged, fmt.Sprintf(format, args...))
}

// Cleanup registers a function to run when the case ends.
func (c *Case) Cleanup(f func()) { c.cleanups = append(c.cleanups, f) }

// TempDir returns a directory that is removed when the case ends.
func (c *Case) TempDir() string {
	dir := c.TB.TempDir()
	c.Cleanup(func() { _ = os.RemoveAll(dir) }) // package testing removes any leftovers at the end
	return dir
}
