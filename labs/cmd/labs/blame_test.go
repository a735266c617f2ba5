// Tests the search for the stage at fault, using a tiny three-stage course. Each stage has one
// function, which calls the functions from earlier stages. Package grade tests the decisions
// themselves without a compiler.

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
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
	files := overlay.Files{"go.mod": []byte("module example.com/tiny\n\ngo 1.26\n")}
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
	root = t.TempDir()
	require.NoError(t, files.WriteTo(root))
	return root, table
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
			var out bytes.Buffer
			r, err := gradeTree(t.Context(), &out,
				gradeJob{course: reference, student: student, table: table, stages: table[2:]})
			require.NoError(t, err)
			assert.Equal(t, c.blame, r.Stages[0].Tests[0].Blame)
			assert.Equal(t, c.points, r.Points())
			assert.False(t, r.Passed())
			assert.Contains(t, out.String(), c.says)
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
	var out bytes.Buffer
	r, err := gradeTree(t.Context(), &out,
		gradeJob{course: reference, student: student, table: table, stages: table[2:]})
	require.NoError(t, err)
	assert.Equal(t, 10, r.Points())
	assert.NotContains(t, out.String(), "Your 9c passes")
	assert.Regexp(t, `TestThree:\n  Another mistake costs your 9c 9 points.\n.*C\(3\) is wrong`, out.String())
}

// Time runs out when 9a starts its second test. Stage 9c also has a mistake of its own, which only
// its last test finds.
func TestInfiniteLoopCostsLaterStagesNothingAtTheTimeLimit(t *testing.T) {
	root, table := referenceStack.write(t)
	reference, err := overlay.Read(root)
	require.NoError(t, err)
	for i := range table {
		table[i].Tests = slices.Repeat([]course.Test{{Name: "TestIt", Points: 10, TimeoutSeconds: 1}}, 3)
	}
	table[2].Tests[2].Name = "TestThree"
	student, _ := stack{"for {}", "return A(n) + 0", "return min(2*B(n), 4)"}.write(t)
	const three = `package n_test; import ("testing"; "example.com/tiny/n")
func TestThree(t *testing.T) { if n.C(3) != 6 { t.Fatal("wrong") } }`
	require.NoError(t, overlay.Files{"labs/tests/9c/three_test.go": []byte(three)}.WriteTo(student))

	ctx, timeIsUp := context.WithCancel(t.Context())
	defer timeIsUp()
	started := 0
	r, err := grade.Run(ctx, grade.Options{
		Root: student, Stages: table, Table: table, Reference: reference, Jobs: 1,
		Observe: func(e grade.Event) {
			if e.Stage == "9a" && e.Started != "" {
				started++
			}
			if started == 2 {
				timeIsUp()
			}
		},
	})
	require.NoError(t, err)
	for i, points := range []int{0, 30, 20} {
		assert.Equal(t, points, r.Stages[i].Points(), table[i].ID)
	}
	assert.Equal(t, grade.Blame{Stage: "9a"}, r.Stages[2].Tests[1].Blame)
}

// Stage 9a has an ordinary mistake. Stage 9c hangs, and time runs out during its second test.
func TestHangInALaterStageLeavesTimeToExplainOtherFailures(t *testing.T) {
	root, table := referenceStack.write(t)
	reference, err := overlay.Read(root)
	require.NoError(t, err)
	table[2].Tests = slices.Repeat([]course.Test{{Name: "TestIt", Points: 10, TimeoutSeconds: 1}}, 2)
	student, _ := stack{"return 0", "return A(n) + 0", "for {}"}.write(t)

	ctx, timeIsUp := context.WithCancel(t.Context())
	defer timeIsUp()
	started := 0
	r, err := grade.Run(ctx, grade.Options{
		Root: student, Stages: table, Table: table, Reference: reference, Jobs: 1,
		Observe: func(e grade.Event) {
			if e.Stage == "9c" && e.Started != "" {
				started++
			}
			if started == 2 {
				timeIsUp()
			}
		},
	})
	require.NoError(t, err)
	assert.Equal(t, 10, r.Stages[1].Points())
	assert.Equal(t, []string{"there was no time to check whether another stage caused the failures in 9c"}, r.Notices)
}

// nearDeadline is a context whose deadline is always a millisecond away and never arrives.
type nearDeadline struct{ context.Context }

func (nearDeadline) Deadline() (time.Time, bool) { return time.Now().Add(time.Millisecond), true }

func TestSearchMayUseAllTheTimeIfNoHiddenTestWaits(t *testing.T) {
	root, table := referenceStack.write(t)
	reference, err := overlay.Read(root)
	require.NoError(t, err)
	student, _ := stack{"return 1", referenceStack.b, "return B(n) + B(n)"}.write(t)
	r, err := grade.Run(nearDeadline{t.Context()},
		grade.Options{Root: student, Stages: table[2:], Table: table, Reference: reference})
	require.NoError(t, err)
	assert.Equal(t, 10, r.Points(), r.Notices)
}

// Stage 9b's helper is in a file of its own and doesn't compile. The compiler reports this only
// once it no longer sees the syntax error in another file.
func TestUnfinishedHelperFileCostsOnlyTheStageThatUsesIt(t *testing.T) {
	reference, table := referenceStack.write(t)
	student, _ := stack{"return n + 0", "return helper(n)", "return B(n) + B(n)"}.write(t)
	require.NoError(t, overlay.Files{
		"n/helper.go": []byte("package n\n\nfunc helper(n int) int {}\n"),
		"n/draft.go":  []byte("package n\n\nfunc draft(\n"),
	}.WriteTo(student))
	r, err := gradeTree(t.Context(), io.Discard,
		gradeJob{course: reference, student: student, table: table, stages: table})
	require.NoError(t, err)
	for i, points := range []int{10, 0, 10} {
		assert.Equal(t, points, r.Stages[i].Points(), table[i].ID)
	}
	assert.Contains(t, r.Stages[1].BuildError, "n/draft.go:")
	assert.Contains(t, r.Notices, "stage 9a was tested without code that doesn't compile or that fails at startup: "+
		"n/draft.go:3, helper (n/helper.go:3)")
}

func TestEditMakesTheResultsOfItsStageAndOfLaterOnesStale(t *testing.T) {
	before, table := referenceStack.write(t)
	reference, err := overlay.Read(before)
	require.NoError(t, err)
	after, _ := stack{referenceStack.a, "return n", referenceStack.c}.write(t)
	fingerprint := func(root string, s course.Stage) string {
		code, err := combine.Collect(root, reference, table)
		require.NoError(t, err)
		return grade.Fingerprint(root, code, s, "")
	}
	for _, s := range table {
		assert.Equal(t, s.ID != "9a", fingerprint(before, s) != fingerprint(after, s), s.ID)
	}
}
