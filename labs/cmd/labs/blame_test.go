// Tests the search for the stage at fault, using a tiny three-stage course. Each stage has one
// function, which calls the functions from earlier stages. Package grade tests the decisions
// themselves without a compiler.

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

// stack holds the bodies of functions A, B and C. A and B return their argument, and C doubles it.
// The tests call A and B only with 1, but C with 1 and 2.
type stack struct{ a, b, c string }

var referenceStack = stack{"return n", "return A(n)", "return 2 * B(n)"}

// write writes the course with this code and returns its root and table.
func (s stack) write(t *testing.T) (root string, table []course.Stage) {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	files := overlay.Files{}
	for _, row := range []struct{ id, function, body, check string }{
		{"9a", "A", s.a, "n.A(1) == 1"},
		{"9b", "B", s.b, "n.B(1) == 1"},
		{"9c", "C", s.c, "n.C(1) == 2 && n.C(2) == 4"},
	} {
		file, dir := "n/"+row.id+".go", "labs/tests/"+row.id
		files[file] = fmt.Appendf(nil, "package n\n\nfunc %s(n int) int { %s }\n", row.function, row.body)
		files[dir+"/n_test.go"] = fmt.Appendf(nil, `package n_test
import ("testing"; "example.com/tiny/n")
func TestIt(t *testing.T) { if !(%s) { t.Fatal("wrong") } }`, row.check)
		table = append(table, course.Stage{
			ID: row.id, Project: 9, TestDir: dir,
			Functions: []course.Function{{File: file, Name: row.function}},
			Tests:     []course.Test{{Name: "TestIt", Points: 10}},
		})
	}
	return tinyModule(t, files).Root, table
}

func TestFailureNamesTheStageAtFault(t *testing.T) {
	const ownA, ownB, ownC = "return n + 0", "return A(n) + 0", "return B(n) + B(n)" // correct
	for name, c := range map[string]struct {
		code   stack
		blame  grade.Blame
		points int
		says   string
	}{
		"the tested stage": {code: stack{ownA, ownB, "return 2"}},
		"the second stage": {
			stack{ownA, "return 1", ownC}, grade.Blame{Stage: "9b"}, 10, "make solution STAGE=9b",
		},
		"an earlier stage with a syntax error": {
			stack{"return (", ownB, ownC}, grade.Blame{Stage: "9a"}, 10, "n/9a.go:3:30: syntax error",
		},
		"an earlier stage, while the tested one needs a helper of another": {
			stack{"return n }\nfunc two() int { return 2", "return 1", "return two() * B(n)"},
			grade.Blame{Stage: "9b"}, 10, "The bug is in your stage 9b.",
		},
		"the tested stage, which needs a helper of an earlier one that does not compile": {
			code: stack{"return x }\nfunc two() int { return 2", ownB, "return two()"}, says: "undefined: x",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reference, table := referenceStack.write(t)
			student, _ := c.code.write(t)
			r, out := graded(t, gradeJob{course: reference, student: student, table: table, stages: table[2:]})
			assert.Equal(t, c.blame, r.Stages[0].Tests[0].Blame)
			assert.Equal(t, c.points, r.Points())
			assert.False(t, r.Passed())
			assert.Contains(t, out, c.says)
		})
	}
}

// Stage 9a doesn't compile, and 9c has a mistake that only its second test finds.
func TestCompileErrorInAnEarlierStageHidesNoLostPoints(t *testing.T) {
	reference, table := referenceStack.write(t)
	table[2].Tests = append(table[2].Tests, course.Test{Name: "TestThree", Points: 9})
	const three = `package n_test; import ("testing"; "example.com/tiny/n")
func TestThree(t *testing.T) { if n.C(3) != 6 { t.Fatal("C(3) is wrong") } }`
	require.NoError(t, overlay.Files{"labs/tests/9c/three_test.go": []byte(three)}.WriteTo(reference))
	student, _ := stack{"return x", referenceStack.b, "return min(2*B(n), 4)"}.write(t)
	r, out := graded(t, gradeJob{course: reference, student: student, table: table, stages: table[2:]})
	assert.Equal(t, 10, r.Points())
	assert.NotContains(t, out, "Your 9c passes")
	assert.Regexp(t, `TestThree:\n  Another mistake costs your 9c 9 points.\n.*C\(3\) is wrong`, out)
}

// options returns the options for grading this code. Each stage has the given tests.
func (s stack) options(t *testing.T, tests int) grade.Options {
	root, table := referenceStack.write(t)
	reference, err := overlay.Read(root)
	require.NoError(t, err)
	for i := range table {
		table[i].Tests = slices.Repeat([]course.Test{{Name: "TestIt", Points: 10, TimeoutSeconds: 1}}, tests)
	}
	student, _ := s.write(t)
	return grade.Options{Root: student, Stages: table, Table: table, Reference: reference, Jobs: 1}
}

func stagePoints(r *grade.Report) (points []int) {
	for _, s := range r.Stages {
		points = append(points, s.Points())
	}
	return points
}

// Time runs out when the stage that hangs starts its second test.
func TestHangCostsOtherStagesNothingAtTheTimeLimit(t *testing.T) {
	for hangs, c := range map[string]struct {
		code   stack
		points []int
	}{
		"9a": {stack{"for {}", "return A(n) + 0", "return B(n) + B(n)"}, []int{0, 20, 20}},
		"9c": {stack{"return 0", "return A(n) + 0", "for {}"}, []int{0, 20, 0}},
	} {
		ctx, timeIsUp := context.WithCancel(t.Context())
		defer timeIsUp()
		opts, started := c.code.options(t, 2), 0
		opts.Observe = func(e grade.Event) {
			if e.Stage == hangs && e.Started != "" {
				if started++; started == 2 {
					timeIsUp()
				}
			}
		}
		r, err := grade.Run(ctx, opts)
		require.NoError(t, err)
		assert.Equal(t, c.points, stagePoints(r), hangs)
		assert.True(t, r.Interrupted)
	}
}

// 9b has a mistake that only the test of 9c finds.
func TestCacheGivesTheResultsOfANewRun(t *testing.T) {
	cache := grade.Cache{Dir: t.TempDir()}
	run := func(code stack) (r *grade.Report, started []string) {
		opts := code.options(t, 1)
		opts.Cache = cache
		opts.Observe = func(e grade.Event) {
			if e.Started != "" {
				started = append(started, e.Stage)
			}
		}
		r, err := grade.Run(t.Context(), opts)
		require.NoError(t, err)
		return r, started
	}
	code := stack{"return n + 0", "return 1", "return B(n) + B(n)"}
	first, _ := run(code)
	require.Equal(t, grade.Blame{Stage: "9b"}, first.Stages[2].Tests[0].Blame)

	path := os.Getenv("PATH")
	t.Setenv("PATH", "") // so that nothing can be compiled
	again, started := run(code)
	assert.Equal(t, first.Stages, again.Stages)
	assert.Empty(t, started)

	t.Setenv("PATH", path)
	code.c = "return 3"
	changed, started := run(code)
	assert.Equal(t, []int{10, 10, 0}, stagePoints(changed))
	assert.Equal(t, []string{"9c"}, started)
}

// nearDeadline is a context whose deadline is always a millisecond away and never arrives.
type nearDeadline struct{ context.Context }

func (nearDeadline) Deadline() (time.Time, bool) { return time.Now().Add(time.Millisecond), true }

func TestSearchMayUseAllTheTimeIfNoHiddenTestWaits(t *testing.T) {
	opts := stack{"return 1", referenceStack.b, "return B(n) + B(n)"}.options(t, 1)
	opts.Stages = opts.Stages[2:]
	r, err := grade.Run(nearDeadline{t.Context()}, opts)
	require.NoError(t, err)
	assert.Equal(t, 10, r.Points(), r.Notices)
}

func TestCacheCompletesARunThatWasCutShort(t *testing.T) {
	ctx, timeIsUp := context.WithCancel(t.Context())
	defer timeIsUp()
	opts := stack{"return 1", referenceStack.b, "return B(n) + B(n)"}.options(t, 1)
	opts.Stages, opts.Cache = opts.Stages[2:], grade.Cache{Dir: t.TempDir()}
	second := `package n_test; import "testing"; func TestSecond(*testing.T) {}`
	require.NoError(t, overlay.Files{"labs/tests/9c/second_test.go": []byte(second)}.WriteTo(opts.Root))
	opts.Stages[0].Tests = append(opts.Stages[0].Tests, course.Test{Name: "TestSecond", Points: 1})
	opts.Observe = func(e grade.Event) {
		if e.Done != nil {
			timeIsUp()
		}
	}
	for _, points := range []int{0, 11} {
		r, err := grade.Run(ctx, opts)
		require.NoError(t, err)
		assert.Equal(t, points, r.Points())
		ctx = t.Context()
	}
}
