// Fallbacks: other ways to combine the code of a stage that has failures. See doc.go.

package grade

import (
	"slices"
	"strings"

	"tinykv/labs/internal/combine"
)

// Fallback is a way to combine the code other than the first, which is the zero value.
type Fallback string

// The fallbacks, in the order in which they are tried.
const (
	// Reset resets the supplied stages, because the student's edits to them may not suit the
	// reference's exercises.
	Reset Fallback = "reset"
	// OwnDesign lets the reference replace only the stubs and the optimizations. The tested stage
	// may rely on a changed signature, or on a map that a later stage creates.
	OwnDesign Fallback = "own design"
)

var fallbacks = []Fallback{Reset, OwnDesign}

// of returns the fallback for a first plan.
func (f Fallback) of(plan combine.Plan) combine.Plan {
	switch f {
	case Reset:
		return plan.ResetAll()
	case OwnDesign:
		return plan.OwnDesign()
	}
	return plan
}

// mayCure reports whether a fallback may replace a failure in a row.
//
// The student's own later code may merely hide a mistake. So it may cure only a crash or a compile
// error, which includes one in later code that was left out.
func (w *walk) mayCure(f Fallback, r row, failure TestResult) bool {
	if !w.isSuspicious(failure) {
		return false
	}
	if f != OwnDesign || failure.Outcome == NotBuilt || hasCrashed(failure) {
		return true
	}
	return w.builds[r.whole].leftOut > w.builds[combination{fallback: f}].leftOut
}

// hasCrashed reports whether a test crashed, or its harness caught a panic.
func hasCrashed(t TestResult) bool {
	return t.Outcome == Crashed || strings.Contains(t.Message, "panic: ")
}

// aloneIn returns the mix without the student's earlier stages.
func (w *walk) aloneIn(r row) combination { return r.whole.without(w.builds[r.whole].suspects...) }

// ownFailure returns how a test fails without the student's earlier stages, if that is known, and
// otherwise how it fails with them.
func (w *walk) ownFailure(r row, test int) TestResult {
	if alone := w.peek(w.aloneIn(r), test); hasFailedToPass(alone) {
		return alone
	}
	return r.tests[test].TestResult
}

// mayReplace reports whether a fallback may replace a test's result in a row. What counts is the
// test's own failure, because an earlier stage's crash must not excuse a wrong answer. A failure on
// an entangled mix doesn't count if the fallback makes the test pass with all stages.
func (w *walk) mayReplace(f Fallback, r row, test int) bool {
	if w.mayCure(f, r, w.ownFailure(r, test)) {
		return true
	}
	isInDoubt := w.builds[w.aloneIn(r)].entangled && w.mayCure(f, r, r.tests[test].TestResult)
	return isInDoubt && w.passes(combination{fallback: f}, test)
}

// isPromising reports whether a fallback is worth running all tests on: it compiles where best
// doesn't, or it repeatably cures a test. A mistake in an earlier stage can hide that cure, so the
// two are also compared without the earlier stages.
func (w *walk) isPromising(f Fallback, best row) bool {
	whole := combination{fallback: f}
	if !w.builds[best.whole].compiles && w.build(whole).compiles {
		return true
	}
	alone := whole.without(w.builds[best.whole].suspects...)
	stillHangs := map[string]bool{} // by placeOfHang
	for i, found := range best.tests {
		own := w.ownFailure(best, i)
		isHopeless := own.Outcome == TimedOut && stillHangs[placeOfHang(own)]
		if w.peek(best.whole, i).Outcome == "" || isHopeless || !w.mayReplace(f, best, i) {
			continue
		}
		cures := func(passing, failing combination) bool {
			return w.passes(passing, i) && w.isRepeatable(passing, failing, i)
		}
		if cures(whole, best.whole) || !found.excused && cures(alone, w.aloneIn(best)) {
			return true
		}
		if result := w.peek(alone, i); result.Outcome == TimedOut {
			stillHangs[placeOfHang(result)] = true
		}
	}
	return false
}

// troubleOf says what a stage did in a row that a better one replaces.
func (w *walk) troubleOf(worse, better row) string {
	var cured []TestResult
	for i, found := range better.tests {
		if found.earnsPoints() && worse.tests[i].Outcome != Passed {
			cured = append(cured, w.ownFailure(worse, i))
		}
	}
	switch {
	case !w.builds[worse.whole].compiles && !slices.ContainsFunc(cured, hasFailedToPass):
		return "does not compile"
	case better.whole.fallback == OwnDesign && slices.ContainsFunc(cured, hasCrashed):
		return "crashes"
	}
	return "fails"
}
