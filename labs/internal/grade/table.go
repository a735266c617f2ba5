// The table of results for one stage. score.go decides from it, and pipeline.go fills it in.

package grade

import (
	"slices"
	"strings"

	"tinykv/labs/course"
)

// combination says whose code is in a test binary. The zero value is the first combination: the
// student's code up to the tested stage, and the reference's exercises for the rest.
type combination struct {
	fallback Fallback
	// reset lists the stages that come from the reference although the student has written them, as
	// sorted IDs with spaces between them. A combination without any is whole, and the others are
	// mixes.
	reset string
}

// without returns the mix of c's fallback in which the given stages are reset.
func (c combination) without(stages ...string) combination {
	return combination{c.fallback, strings.Join(slices.Sorted(slices.Values(stages)), " ")}
}

// cell is a place in the table: one run of a test on a combination, or that combination's build.
type cell struct {
	combination
	test    int // an index into table.tests, or theBuild
	attempt int // more than 0 only to check that a result is repeatable
}

const theBuild = -1

// isFirstRun reports whether the cell is a plain run of a test, and not part of a search.
func (c cell) isFirstRun() bool { return c == cell{test: c.test} && c.test != theBuild }

// built is what building a combination has shown.
type built struct {
	compiles bool
	// sameAs is another combination with the same program, if there is one. They share their runs.
	sameAs *combination
	// The next two fields are set for a whole combination.
	suspects []string // the student's other stages in the program, in course order
	leftOut  int      // how much later code was left out because it is broken
	// entangled is set for a mix that still needs some of the student's code from the reset stages.
	entangled bool
}

// table holds all that is known about a stage.
type table struct {
	stage     string        // the ID
	tested    []string      // the stage whose code is under test, if it is in the course table
	tests     []course.Test // those that were selected
	stubs     []string      // the stage's unimplemented functions
	fallbacks []Fallback    // those whose code differs from the first combination's
	likely    []string      // stages that fail their own tests, which the search tries first
	tampered  bool          // a test binary has changed since its build

	builds   map[combination]built
	runs     map[cell]TestResult // without points
	timeouts map[combination]int // the first test that has timed out
}

func newTable(stage string, tests []course.Test) *table {
	return &table{
		stage: stage, tests: tests,
		builds: map[combination]built{}, runs: map[cell]TestResult{}, timeouts: map[combination]int{},
	}
}

// canonical returns the combination that holds c's runs.
func (t *table) canonical(c combination) combination {
	if other := t.builds[c].sameAs; other != nil {
		return *other
	}
	return c
}

// addRun fills in a cell.
func (t *table) addRun(at cell, result TestResult) {
	t.runs[at] = result
	if _, isLater := t.timeouts[at.combination]; result.Outcome == TimedOut && !isLater {
		t.timeouts[at.combination] = at.test
	}
}

// isSuspicious reports whether another stage's code may have caused a result. A test that reaches
// one of the stage's own stubs needs no explanation.
func (t *table) isSuspicious(result TestResult) bool {
	switch result.Outcome {
	case "", Passed, NotRun:
		return false
	case NotImplemented:
		isOwn := func(stub string) bool {
			return slices.Contains(t.stubs, stub) || strings.HasSuffix(stub, fromOutline+t.stage)
		}
		return len(t.stubs) == 0 || !slices.ContainsFunc(result.Unimplemented, isOwn)
	}
	return true
}
