// The grader's promises, for every student in a small model. No compiler runs.

package grade

import (
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/labs/course"
)

// mistake gives some tests an outcome. The zero value is no mistake.
type mistake struct {
	outcome Outcome
	tests   []int
}

var (
	bothTests      = []int{0, 1}
	doesNotCompile = mistake{NotBuilt, bothTests}
)

// mistakes returns no mistake, a compile error, and each outcome in each subset of the tests.
func mistakes(outcomes ...Outcome) []mistake {
	all := []mistake{{}, doesNotCompile}
	for _, outcome := range outcomes {
		all = append(all, mistake{outcome, []int{0}}, mistake{outcome, []int{1}}, mistake{outcome, bothTests})
	}
	return all
}

// student has written the stages a and b, and then the tested stage c, which has two tests.
type student struct {
	a, b, c mistake
	// edit is an edit to a later stage's file, which only Reset undoes. design is what happens
	// without the student's own later stages, which only OwnDesign includes.
	edit, design mistake
	hidesC       bool // the student's later stages hide c's wrong results

	entangled bool // c uses a helper from an earlier stage's file
	hasBudget bool // the second test is a budget
	backwards bool // tests finish in reverse order, and b has failed its own tests
}

func allStudents(yield func(student) bool) {
	var later []student
	for _, m := range mistakes(Failed, Crashed, TimedOut) {
		later = append(later, student{edit: m})
	}
	for _, m := range mistakes(Crashed) {
		later = append(later, student{design: m, hidesC: true})
	}
	for _, s := range later {
		for _, s.a = range mistakes(Failed, Crashed, TimedOut) {
			for _, s.b = range []mistake{{}, {Failed, []int{1}}} {
				for _, s.c = range mistakes(Failed, Crashed, TimedOut) {
					for options := range 4 { // each pair of the three options has all four values
						s.entangled, s.backwards = options&1 != 0, options&2 != 0
						s.hasBudget = s.entangled != s.backwards
						if !yield(s) {
							return
						}
					}
				}
			}
		}
	}
}

// result returns what a test does on a combination. It meets the later stages' mistakes first.
func (s student) result(c combination, test int) (result TestResult) {
	result.Outcome = Passed
	meet := func(file string, m mistake, isIncluded bool) {
		if isIncluded && slices.Contains(m.tests, test) && (result.Outcome == Passed || m.outcome == NotBuilt) {
			result.Outcome, result.Message = m.outcome, file
		}
	}
	isHidden := s.hidesC && c.fallback == OwnDesign && s.c.outcome == Failed
	meet("design.go", s.design, c.fallback != OwnDesign)
	meet("edit.go", s.edit, c.fallback != Reset)
	meet("a.go", s.a, !strings.Contains(c.reset, "a"))
	meet("b.go", s.b, !strings.Contains(c.reset, "b"))
	meet("c.go", s.c, !strings.Contains(c.reset, "c") && !isHidden)
	return result
}

// grade yields the table after each cell that the driver fills in, with the given fallbacks.
func (s student) grade(with ...Fallback) iter.Seq[*table] {
	t := newTable("c", []course.Test{{Points: 1}, {Points: 2, Budget: s.hasBudget}})
	t.tested, t.fallbacks = []string{"c"}, with
	if s.backwards {
		t.likely = []string{"b"}
	}
	return func(yield func(*table) bool) {
		for next := nextCells(t); len(next) > 0; next = nextCells(t) {
			at := next[0]
			if s.backwards {
				at = next[len(next)-1]
			}
			if at.test != theBuild {
				t.addRun(at, s.result(at.combination, at.test))
			} else {
				t.builds[at.combination] = s.build(t, at.combination)
			}
			if !yield(t) {
				return
			}
		}
	}
}

func (s student) build(t *table, c combination) built {
	b := built{compiles: s.result(c, 0).Outcome != NotBuilt, entangled: s.entangled && c.reset != ""}
	if c.reset == "" {
		b.suspects = []string{"a", "b"}
	}
	changesNothing := c.fallback == Reset && s.edit.outcome == "" || c.fallback == OwnDesign && !s.hidesC
	if counterpart := (combination{reset: c.reset}); changesNothing && t.builds[counterpart].compiles {
		b.sameAs = &counterpart
	}
	return b
}

// finalTable returns the table of a run that isn't interrupted.
func (s student) finalTable(with ...Fallback) (t *table) {
	for t = range s.grade(with...) {
	}
	return t
}

func pointsOf(results []TestResult) (points []int) {
	for _, result := range results {
		points = append(points, result.Points)
	}
	return points
}

// deserved returns the points that the student gets with the reference for all other stages. A test
// that can't run without the student's own design counts as it is with that design.
func (s student) deserved() []int {
	points := []int{1, 2}
	for _, test := range s.c.tests {
		if s.c.outcome != Failed || !slices.Contains(s.design.tests, test) {
			points[test] = 0
		}
	}
	if s.hasBudget && points[0] == 0 {
		points[1] = 0
	}
	return points
}

// Each promise sees a student, the results after each cell of their run, and the final results.
var promises = map[string]func(s student, interrupted [][]TestResult, final []TestResult) bool{
	"a correct stage gets all its points": func(s student, _ [][]TestResult, final []TestResult) bool {
		return s.c.outcome != "" || slices.Equal(pointsOf(final), []int{1, 2})
	},
	"one mistake costs points in one stage": func(s student, _ [][]TestResult, final []TestResult) bool {
		return covers(pointsOf(final), s.deserved())
	},
	"no other stage excuses a mistake": func(s student, _ [][]TestResult, final []TestResult) bool {
		return covers(s.deserved(), pointsOf(final))
	},
	"a fallback only adds points": func(s student, _ [][]TestResult, final []TestResult) bool {
		return covers(pointsOf(final), pointsOf(score(s.finalTable()).tests))
	},
	"an interrupted run grants no more": func(_ student, interrupted [][]TestResult, final []TestResult) bool {
		grantsMore := func(partial []TestResult) bool { return !covers(pointsOf(final), pointsOf(partial)) }
		return !slices.ContainsFunc(interrupted, grantsMore)
	},
	// make status keeps a test's old result only if the new one is marked.
	"a result that may change is marked": func(_ student, interrupted [][]TestResult, final []TestResult) bool {
		for _, partial := range interrupted {
			for i, t := range partial {
				if t.Outcome != "" && !t.Unexplained && !t.Withheld && t.Points != final[i].Points {
					return false
				}
			}
		}
		return true
	},
	"only a wrong stage excuses a test": func(s student, _ [][]TestResult, final []TestResult) bool {
		correct := map[string]bool{"a": s.a.outcome == "", "b": s.b.outcome == ""}
		return !slices.ContainsFunc(final, func(t TestResult) bool { return t.Points > 0 && correct[t.Blame.Stage] })
	},
}

// covers reports whether each test has at least the points that it has in other.
func covers(points, other []int) bool { return points[0] >= other[0] && points[1] >= other[1] }

func TestPromisesHoldForEveryStudent(t *testing.T) {
	t.Parallel()
	counterexamples := map[string]string{} // the first for each promise
	for s := range allStudents {
		var results [][]TestResult
		for table := range s.grade(fallbacks...) {
			results = append(results, score(table).tests)
		}
		final := results[len(results)-1]
		for name, holds := range promises {
			if counterexamples[name] == "" && !holds(s, results, final) {
				counterexamples[name] = fmt.Sprintf("%+v gets %v", s, pointsOf(final))
			}
		}
	}
	assert.Empty(t, counterexamples)
}

func TestPassingStageIsBuiltOnceAndEachTestRunsOnce(t *testing.T) {
	table := student{}.finalTable(fallbacks...)
	assert.Len(t, table.builds, 1)
	assert.Len(t, table.runs, 2)
}

func TestOwnMistakeCostsOneMoreBuild(t *testing.T) {
	assert.Len(t, student{c: mistake{Failed, bothTests}}.finalTable().builds, 2)
}

// Each hang takes the whole time limit.
func TestOnlyTheFirstHangIsRepeated(t *testing.T) {
	hangs := func(s student) (n int) {
		for _, result := range s.finalTable(fallbacks...).runs {
			if result.Outcome == TimedOut {
				n++
			}
		}
		return n
	}
	assert.Equal(t, 2+1, hangs(student{c: mistake{TimedOut, bothTests}}), "in the tested stage")
	assert.Equal(t, 1+2, hangs(student{a: mistake{TimedOut, bothTests}}), "in the first of two earlier stages")
}

// oneTest returns the grade of stage c's only test. run says what the test does with the student's
// code for the given stages, such as "ac". The stages in likely have failed their own tests.
func oneTest(run func(own string) Outcome, likely ...string) TestResult {
	t := newTable("c", []course.Test{{Points: 1}})
	t.tested, t.likely = []string{"c"}, likely
	for next := nextCells(t); len(next) > 0; next = nextCells(t) {
		at := next[0]
		if at.test == theBuild {
			t.builds[at.combination] = built{compiles: true, suspects: []string{"a", "b"}, entangled: true}
			continue
		}
		own := filter([]string{"a", "b", "c"}, func(id string) bool { return !strings.Contains(at.reset, id) })
		t.addRun(at, TestResult{Outcome: run(strings.Join(own, ""))})
	}
	return score(t).tests[0]
}

// failsWith returns a run that fails if the student's stages match a pattern.
func failsWith(pattern string) func(string) Outcome {
	return func(own string) Outcome {
		if regexp.MustCompile(pattern).MatchString(own) {
			return Failed
		}
		return Passed
	}
}

func TestBlameSaysWhichStagesFailTogether(t *testing.T) {
	for pattern, want := range map[string]Blame{
		"a|b":  {Stage: "a"},
		"b":    {Stage: "b"},
		"ab":   {Stage: "b", OrEarlier: true},
		"a.*c": {Stage: "a", Shared: true},
	} {
		result := oneTest(failsWith(pattern))
		assert.Equal(t, want, result.Blame, pattern)
		assert.Equal(t, 1, result.Points, pattern)
	}
}

func TestSearchBeginsWithAStageThatHasFailed(t *testing.T) {
	assert.Equal(t, "b", oneTest(failsWith("a|b"), "b").Blame.Stage)
	assert.Equal(t, "a", oneTest(failsWith("a"), "b").Blame.Stage, "b has been repaired")
}

func TestHangAtStartupExplainsNoMistakeOfTheTestedStage(t *testing.T) {
	result := oneTest(func(own string) Outcome {
		if strings.Contains(own, "a") {
			return NeverBegan
		}
		return failsWith("c")(own)
	})
	assert.Zero(t, result.Blame)
	assert.Zero(t, result.Points)
}

// The tested stage has a race, which fails only the first run.
func TestIntermittentFailureGetsNoSecondChance(t *testing.T) {
	next := Crashed
	result := oneTest(func(string) (outcome Outcome) {
		outcome, next = next, Passed
		return outcome
	})
	assert.Zero(t, result.Points)
}

func TestOnlyAnotherStagesStubNeedsAnExplanation(t *testing.T) {
	table := &table{stage: "2ab", stubs: []string{"own in a.go"}}
	for stub, want := range map[string]bool{
		"own in a.go": false, "helper" + fromOutline + "2ab": false, "helper" + fromOutline + "2aa": true,
	} {
		result := TestResult{Outcome: NotImplemented, Unimplemented: []string{stub}}
		assert.Equal(t, want, table.isSuspicious(result), stub)
	}
}

func TestChangedBinaryEarnsNothing(t *testing.T) {
	table := student{a: mistake{Failed, []int{0}}}.finalTable()
	table.tampered = true
	assert.Equal(t, []int{0, 0}, pointsOf(score(table).tests))
}
