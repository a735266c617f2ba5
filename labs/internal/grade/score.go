// From a table of results to points, without any I/O.
//
// score and nextCells make the same walk over the table. The walk reads the cells that it needs and
// stops at the first gap. score returns what is certain up to there, and nextCells returns the gap.

package grade

import (
	"fmt"
	"slices"
)

// verdict is the grade of a stage.
type verdict struct {
	fallback Fallback     // the combination that counts
	trouble  string       // with a fallback: what the stage did without it
	tests    []TestResult // parallel to table.tests; the outcome is empty if a test hasn't run
}

// score returns the grade that a table supports. More cells can only raise it.
func score(t *table) verdict {
	w := walk{table: t}
	best := w.bestRow()
	v := verdict{fallback: best.whole.fallback, trouble: best.trouble, tests: t.award(best)}
	for i := range v.tests {
		v.tests[i].Unexplained = w.gap != nil && v.tests[i].Points == 0 && w.mayGain(best, i)
	}
	return v
}

// nextCells returns the cells to fill next, or none if the grade is final. Several cells are the
// tests of one whole combination, and may be filled in any order.
func nextCells(t *table) []cell {
	w := walk{table: t}
	w.bestRow()
	return w.gap
}

// award is the only function that assigns points. A test earns them if it passes or is excused.
func (t *table) award(r row) []TestResult {
	stage := StageResult{Tests: make([]TestResult, len(t.tests))}
	for i, test := range t.tests {
		result := r.tests[i].TestResult
		result.MaxPoints, result.Budget = test.Points, test.Budget
		switch {
		case t.tampered && result.Outcome != "":
			result.Outcome, result.Message = Failed, binaryChanged
		case r.tests[i].earnsPoints():
			result.Points = test.Points
		}
		stage.Tests[i] = result
	}
	stage.WithholdBudgets()
	return stage.Tests
}

// row is the judgement of one whole combination.
type row struct {
	whole   combination
	trouble string
	tests   []finding
}

// finding is the judgement of one test.
type finding struct {
	TestResult
	// excused is true if the test fails only because of an earlier stage. A student who had left
	// that stage unwritten would get the points too.
	excused bool
}

func (f finding) earnsPoints() bool { return f.Outcome == Passed || f.excused }

// walk reads a table. Once it has met a gap, every cell reads as empty, so a caller must discard
// any conclusion that it has drawn since then.
type walk struct {
	*table
	gap []cell
}

// build returns what is known about a combination's build.
func (w *walk) build(c combination) built {
	b, known := w.builds[c]
	if !known && w.gap == nil {
		w.gap = []cell{{combination: c, test: theBuild}}
	}
	return b
}

// run returns the result in a cell.
func (w *walk) run(c combination, test, attempt int) TestResult {
	w.build(c)
	if w.gap != nil {
		return TestResult{}
	}
	at := cell{w.canonical(c), test, attempt}
	result, known := w.runs[at]
	if !known {
		w.gap = []cell{at}
	}
	return result
}

// peek is like run for the first attempt, but doesn't count an empty cell as a gap.
func (w *walk) peek(c combination, test int) TestResult { return w.runs[cell{w.canonical(c), test, 0}] }

func (w *walk) passes(c combination, test int) bool { return w.run(c, test, 0).Outcome == Passed }

// isRepeatable reports whether, several times in a row, a test passes on one combination and fails
// on another. Without this check, a race in the tested stage would get a second chance.
func (w *walk) isRepeatable(passing, failing combination, test int) bool {
	const repeats = 3
	for attempt := 1; attempt <= repeats; attempt++ {
		if w.run(passing, test, attempt).Outcome != Passed || w.run(failing, test, attempt).Outcome == Passed {
			return false
		}
	}
	return true
}

// bestRow judges the first combination, and then each fallback that may be better.
func (w *walk) bestRow() row {
	best := w.judge(combination{}, nil)
	for _, f := range w.fallbacks {
		if w.gap != nil || !w.isPromising(f, best) {
			continue
		}
		stands := map[int]finding{}
		for i, found := range best.tests {
			if !found.earnsPoints() && !w.mayReplace(f, best, i) {
				stands[i] = found
			}
		}
		other := w.judge(combination{fallback: f}, stands)
		if w.gap == nil && slices.Compare(w.merits(other), w.merits(best)) > 0 {
			other.trouble = w.troubleOf(best, other)
			best = other
		}
	}
	return best
}

// merits returns what makes one row better than another, most important first.
func (w *walk) merits(r row) []int {
	var earned, passed, compiles int
	for i, found := range r.tests {
		if found.earnsPoints() {
			earned += w.tests[i].Points // including any that award withholds
		}
		if found.Outcome == Passed {
			passed++
		}
	}
	if w.builds[r.whole].compiles {
		compiles = 1
	}
	return []int{StageResult{Tests: w.award(r)}.Points(), earned, passed, compiles}
}

// judge returns the row of a whole combination. The findings in stands are taken over as they are.
func (w *walk) judge(whole combination, stands map[int]finding) row {
	r := row{whole: whole, tests: make([]finding, len(w.tests))}
	var open []int
	for i := range r.tests {
		var isSettled bool
		if r.tests[i], isSettled = stands[i]; !isSettled {
			r.tests[i].TestResult = w.peek(whole, i)
			open = append(open, i)
		}
	}
	s := investigation{walk: w, whole: whole, suspects: w.build(whole).suspects}
	s.likely = slices.DeleteFunc(slices.Clone(s.suspects), func(id string) bool {
		return !slices.Contains(w.table.likely, id)
	})

	// An infinite loop makes every test use up its time limit. So if an earlier stage causes the
	// first timeout, the tests that pass without it don't have to hang as well.
	if first, hasTimedOut := w.timeouts[w.canonical(whole)]; hasTimedOut {
		blame, excused := s.explain(first)
		for _, i := range open {
			mayHang := r.tests[i].Outcome == "" || r.tests[i].Outcome == TimedOut
			if excused && !blame.Shared && mayHang && w.passes(s.alone(), i) {
				r.tests[i].excuseHang(blame, w.peek(whole, first))
			}
		}
	}

	if w.gap != nil {
		return r
	}
	for _, i := range open {
		if r.tests[i].Outcome == "" {
			w.gap = append(w.gap, cell{w.canonical(whole), i, 0})
		}
	}

	for _, i := range open {
		found := &r.tests[i]
		if found.excused || s.isOwnHang(i) || !w.isSuspicious(found.TestResult) {
			continue
		}
		blame, excused := s.explain(i)
		if w.gap != nil {
			break
		}
		found.Blame, found.excused = blame, excused
		// The stage's build error or hang doesn't explain a failure that remains without it.
		if alone := w.peek(s.alone(), i); !excused && neverRan(found.TestResult) && hasFailedToPass(alone) {
			found.Message = FailsAlone + alone.Message
		}
	}
	return r
}

// FailsAlone begins the message of a test that couldn't run on the student's earlier stages and
// that fails on the reference's.
const FailsAlone = "It also fails with the reference's earlier stages: "

// excuseHang excuses a test because of an earlier stage that has made the test first time out.
func (f *finding) excuseHang(blame Blame, first TestResult) {
	if f.Outcome == "" {
		f.Outcome = TimedOut
		f.Message = fmt.Sprintf("not run with your stage %s, because %s timed out:\n%s",
			blame.Stage, first.Test, first.Message)
	}
	f.Blame, f.excused = blame, true
}

// mayGain reports whether more cells might earn a failed test its points.
func (w *walk) mayGain(r row, test int) bool {
	result := r.tests[test].TestResult
	mayCure := func(f Fallback) bool { return w.mayCure(f, r, result) }
	hasSuspects := len(w.builds[r.whole].suspects) > 0
	return !w.tampered && w.isSuspicious(result) && (hasSuspects || slices.ContainsFunc(w.fallbacks, mayCure))
}

// neverRan reports whether a test's program doesn't compile, or hangs before its first test.
func neverRan(t TestResult) bool { return t.Outcome == NotBuilt || t.Outcome == NeverBegan }

// hasFailedToPass reports whether a test ran and didn't pass.
func hasFailedToPass(t TestResult) bool {
	return t.Outcome != "" && t.Outcome != Passed && !neverRan(t)
}
