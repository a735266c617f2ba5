// A randomized test of the grader's promises. Each case solves a few stages in a new workspace,
// applies random habits (promises_habits_test.go) and arrangements (promises_arrangements_test.go),
// and may then add one mistake. The promises are:
//
//  1. A finished stage has full points, and an untouched optimization has the starter's points.
//  2. A mistake costs points in its own stage and in no other.
//  3. make project, labs grade of the zip file and labs class of the workspace agree on the points.
//  4. make status shows these points too, unless it says that the stage was edited since its run.
//
// The test calls the functions behind these commands, so it works with any course. A case takes
// seconds with the tiny course, and minutes with the real one.

package main

import (
	"archive/zip"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"tinykv/labs/course"
	"tinykv/labs/internal/class"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/report"
	"tinykv/labs/internal/workspace"
)

var (
	firstCase = flag.Uint64("seed", 1, "the seed of the first generated case")
	caseCount = flag.Uint64("runs", 2, "generated cases with the tiny course; the real course gets a tenth as many")
)

// tinyTable returns the stages of testdata/tiny_course.txtar. Their IDs exist in the real course,
// because the grader recognizes an outline's stubs only for those.
func tinyTable() []course.Stage {
	stage := func(id, file string, functions ...string) course.Stage {
		s := course.Stage{ID: id, Project: int(id[0] - '0'), TestDir: "labs/tests/" + id}
		for _, name := range functions {
			s.Functions = append(s.Functions, course.Function{File: file, Name: name})
		}
		for _, name := range []string{"TestFirst", "TestSecond"} { // some mistakes make a test hang
			s.Tests = append(s.Tests, course.Test{Name: name, Points: 50, TimeoutSeconds: 2})
		}
		return s
	}
	optimization := stage("5a", "kv/calc/power.go", "Power")
	optimization.Tests[1].Budget = true
	optimization.Slow = map[string]string{
		"Power": "power = 1\nfor range exponent {\npower = Multiply(power, base)\n}\nreturn power, exponent",
	}
	return []course.Stage{
		stage("2aa", "kv/calc/add.go", "Add", "Negate"),
		stage("2ab", "kv/calc/multiply.go", "Multiply", "Square"),
		stage("4b", "kv/shop/shop.go", "Cost", "Change"),
		optimization,
	}
}

// tinyReference returns the files of the tiny course.
func tinyReference(t *testing.T) overlay.Files {
	archive, err := txtar.ParseFile("testdata/tiny_course.txtar")
	require.NoError(t, err)
	reference := overlay.Files{}
	for _, file := range archive.Files {
		reference[file.Name] = file.Data
	}
	return reference
}

func TestStudentKeepsPointsInGeneratedCases(t *testing.T) {
	t.Run("tiny", func(t *testing.T) {
		runCases(t, "tiny", tinyReference(t), tinyTable(), *caseCount)
	})
	t.Run("real", func(t *testing.T) {
		if !*asStudent {
			t.Skip("takes minutes: make stress NAME=student")
		}
		runCases(t, "real", beginner(t).reference, course.Stages(), (*caseCount+9)/10)
	})
}

func runCases(t *testing.T, name string, reference overlay.Files, table []course.Stage, count uint64) {
	for i := range count {
		seed := *firstCase + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay: go test ./labs/cmd/labs -v -run GeneratedCases/%s -student -runs=1 -seed=%d",
						name, seed)
				}
			})
			reuseBinaries(t)
			c := &generatedCase{
				t: t, random: rand.New(rand.NewPCG(seed, 0)), reference: reference, table: table,
				finished: map[string]bool{},
			}
			c.run()
		})
	}
}

// reuseBinaries keeps the go command from linking a program twice. The commands in a case mostly
// build the same programs, and linking takes most of the time.
func reuseBinaries(t *testing.T) {
	t.Setenv("BINARIES", t.TempDir())
	onPath(t, "go", readFile(t, "testdata/reuse_binaries.sh"))
}

// generatedCase is one student's workspace, together with a model of what they have done.
type generatedCase struct {
	t         *testing.T
	random    *rand.Rand
	reference overlay.Files
	table     []course.Stage

	clone, dir string          // either may be a symbolic link
	enclosing  string          // a directory that contains only the workspace
	stages     []course.Stage  // the stages that the student works on, in course order
	finished   map[string]bool // by stage ID
	own        []course.Stage  // the finished stages that the student wrote, and no command has replaced
	names      int             // the number of names that newName has returned
}

// pick returns a random element of a list.
func pick[T any](c *generatedCase, list []T) T { return list[c.random.IntN(len(list))] }

func (c *generatedCase) oneIn(n int) bool { return c.random.IntN(n) == 0 }

func (c *generatedCase) run() {
	c.chooseStages()
	c.start()
	c.writeStages()
	for range 3 + c.random.IntN(5) {
		pick(c, generatedHabits)(c)
	}
	c.arrange()

	want := c.promisedPoints()
	got := c.project()
	assert.Equal(c.t, want, got, "make project")
	if len(c.own) > 0 && !c.oneIn(4) {
		guilty := pick(c, c.own)
		mustLose := c.addMistake(guilty)
		status := c.status()
		got = c.project()
		c.assertStatus(status, got)
		if mustLose {
			assert.Less(c.t, got[guilty.ID], want[guilty.ID], "the mistake in %s costs nothing", guilty.ID)
		}
		want[guilty.ID] = got[guilty.ID]
		assert.Equal(c.t, want, got, "make project after the mistake in %s", guilty.ID)
	}
	for id, line := range c.status() {
		assert.NotEqual(c.t, report.EditedSince, line.Note, "make status right after running %s", id)
	}
	c.assertStatus(c.status(), got)

	assert.Equal(c.t, got, c.gradeClass(), "labs class of the workspace")
	assert.Equal(c.t, got, c.grade(c.submit()), "labs grade of the zip file")
}

// chooseStages chooses three stages. They usually share a package, because only such stages can
// break each other's builds.
func (c *generatedCase) chooseStages() {
	candidates := slices.DeleteFunc(slices.Clone(c.table), func(s course.Stage) bool { return !s.InDatabase() })
	first := pick(c, candidates)
	chosen := map[string]bool{first.ID: true}
	for len(chosen) < 3 {
		if s := pick(c, candidates); packageOf(s) == packageOf(first) || c.oneIn(len(candidates)/2) {
			chosen[s.ID] = true
		}
	}
	c.stages = slices.DeleteFunc(candidates, func(s course.Stage) bool { return !chosen[s.ID] })
}

// packageOf returns the directory of a stage's first function.
func packageOf(s course.Stage) string { return path.Dir(s.Functions[0].File) }

// start creates a clone and a workspace. The workspace's folder is named after one of its packages.
func (c *generatedCase) start() {
	c.clone = c.t.TempDir()
	require.NoError(c.t, c.reference.WriteTo(c.clone))
	c.enclosing = c.t.TempDir()
	c.dir = filepath.Join(c.enclosing, packageOf(c.stages[0]))

	from := pick(c, append(course.Before(c.table, c.stages[0].ID), c.stages[0]))
	setup := workspace.Setup{From: from.ID, Guided: c.oneIn(2)}
	c.t.Logf("make start FROM=%s GUIDED=%t", setup.From, setup.Guided)
	require.NoError(c.t, c.open(c.clone).Create(c.t.Context(), c.dir, setup, func(string, ...any) {}))
}

// open returns a tree as a new command would see it.
func (c *generatedCase) open(root string) *workspace.Tree {
	tree, err := workspace.FindFor(root, c.table)
	require.NoError(c.t, err)
	return tree
}

// graded returns the stages about whose points the grader makes a promise.
func (c *generatedCase) graded() []course.Stage {
	isUnfinished := func(s course.Stage) bool { return !c.finished[s.ID] && !s.IsOptimization() }
	return slices.DeleteFunc(slices.Clone(c.stages), isUnfinished)
}

// promisedPoints returns each graded stage's points if there is no mistake.
func (c *generatedCase) promisedPoints() map[string]int {
	points := map[string]int{}
	for _, s := range c.graded() {
		for _, test := range s.Tests {
			if c.finished[s.ID] || !test.Budget {
				points[s.ID] += test.Points
			}
		}
	}
	return points
}

// pointsIn returns each stage's points. If the run and the case both fail, it logs the output.
func (c *generatedCase) pointsIn(r *grade.Report, output string) map[string]int {
	points := map[string]int{}
	for _, s := range r.Stages {
		points[s.Stage.ID] = s.Points()
	}
	c.t.Cleanup(func() {
		if c.t.Failed() && !r.Passed() {
			c.t.Logf("a run with the points %v printed:\n%s", points, output)
		}
	})
	return points
}

// project runs the graded stages as make project does, and returns their points.
func (c *generatedCase) project() map[string]int {
	return c.pointsIn(runIn(c.t, c.open(c.dir), runFlags{}, c.graded()...))
}

// status returns the lines that make status shows for the graded stages.
func (c *generatedCase) status() map[string]report.Line {
	here := c.open(c.dir)
	last, err := report.ReadLast(here.Root)
	require.NoError(c.t, err)
	lines := map[string]report.Line{}
	for _, line := range last.Lines(c.graded(), fingerprints(here)) {
		lines[line.Stage] = line
	}
	return lines
}

func (c *generatedCase) assertStatus(status map[string]report.Line, points map[string]int) {
	for id, line := range status {
		if line.Note != report.EditedSince {
			assert.Equal(c.t, points[id], line.Points, "make status of %s", id)
		}
	}
}

// grade grades a submission as labs grade does, and returns the graded stages' points.
func (c *generatedCase) grade(submission string) map[string]int {
	r, output := graded(c.t, gradeJob{course: c.clone, student: submission, table: c.table, stages: c.graded()})
	assert.NotContains(c.t, r.Notices, grade.OtherVersion)
	return c.pointsIn(r, output)
}

// gradeClass grades the workspace as the only one in a class, and returns the points in the table.
func (c *generatedCase) gradeClass() map[string]int {
	job := gradeJob{course: c.clone, student: c.t.TempDir(), table: c.table, stages: c.graded()}
	require.NoError(c.t, os.Symlink(c.enclosing, filepath.Join(job.student, "alice")))
	out := c.t.TempDir()
	require.NoError(c.t, gradeClass(c.t.Context(), io.Discard, job, class.Options{Out: out}))
	rows := gradeRows(c.t, out)
	points := map[string]int{}
	for _, s := range job.stages {
		var err error
		points[s.ID], err = strconv.Atoi(rows[1][slices.Index(rows[0], s.ID)])
		require.NoError(c.t, err)
	}
	return points
}

// submit runs make submit, and returns the zip file or a directory into which a site unpacked it.
func (c *generatedCase) submit() string {
	_, _, err := handin.Submit(c.open(c.dir))
	require.NoError(c.t, err)
	packed := filepath.Join(c.dir, handin.SubmissionFile)
	if c.oneIn(2) {
		return packed
	}
	c.t.Log("the site unpacks the zip file")
	archive, err := zip.OpenReader(packed)
	require.NoError(c.t, err)
	defer archive.Close()
	unpacked := c.t.TempDir()
	require.NoError(c.t, os.CopyFS(filepath.Join(unpacked, "alice"), archive))
	return unpacked
}
