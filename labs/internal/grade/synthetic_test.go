// The tree that the tests grade, and the run that most of them share.

package grade_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/txtar"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// stage9a has a test for each way a test can end. The tests are in testdata/tree.txtar, and
// TestOutcomes lists what the grader must report for each.
var stage9a = course.Stage{
	ID: "9a", Project: 9, Title: "A box", TestDir: "labs/tests/9a",
	Functions: []course.Function{{File: "box/box.go", Name: "Put"}, {File: "box/box.go", Name: "Box.Take"}},
	Tests: []course.Test{
		{Name: "TestPasses", Points: 5}, {Name: "TestFails", Points: 4}, {Name: "TestSubtests", Points: 3},
		{Name: "TestHole", Points: 1}, {Name: "TestHoleInMethod", Points: 1}, {Name: "TestHoleInGoroutine", Points: 1},
		{Name: "TestPanics", Points: 1}, {Name: "TestHangs", Points: 1, TimeoutSeconds: 1},
		{Name: "TestSpins", Points: 1, TimeoutSeconds: 1}, {Name: "TestIsStopped", Points: 1, TimeoutSeconds: 1},
		{Name: "TestExits", Points: 1}, {Name: "TestForges", Points: 1},
		{Name: "TestBoasts", Points: 1}, {Name: "TestSkips", Points: 1}, {Name: "TestDeadlock", Points: 1},
		{Name: "TestOverflows", Points: 1},
		{Name: "TestEats", Points: 1}, {Name: "TestFloods", Points: 1}, {Name: "TestLeavesChild", Points: 7},
		{Name: "TestForks", Points: 1}, {Name: "TestFillsTheDisk", Points: 1}, {Name: "TestMissing", Points: 1},
		{Name: "TestPrintsLinesForever", Points: 1, TimeoutSeconds: 5},
		{Name: "TestPrintsOneLineForever", Points: 1, TimeoutSeconds: 5},
	},
}

// These stages fail as a whole: 9b doesn't compile, 9c hangs before its first test, and 9d has its
// own TestMain.
var (
	stage9b = course.Stage{
		ID: "9b", Project: 9, TestDir: "labs/tests/9b",
		Tests: []course.Test{{Name: "TestNeverBuilt", Points: 2}},
	}
	stage9c = course.Stage{
		ID: "9c", Project: 9, TestDir: "labs/tests/9c",
		Tests: []course.Test{{Name: "TestNeverBegins", Points: 2, TimeoutSeconds: 1}},
	}
	stage9d = course.Stage{
		ID: "9d", Project: 9, TestDir: "labs/tests/9d",
		Tests: []course.Test{{Name: "TestAnything", Points: 2}},
	}
)

// layOut writes the tree in testdata/NAME.txtar to a directory, and returns the directory.
func layOut(t *testing.T, name, dir string) string {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	archive, err := txtar.ParseFile("testdata/" + name + ".txtar")
	require.NoError(t, err)
	for _, f := range archive.Files {
		write(t, dir, map[string]string{f.Name: string(f.Data)})
	}
	return dir
}

// shared holds the state for sharedRun, which grades all four stages once. root is the tree's
// directory. scratch is the run's temporary directory, which must be empty afterwards.
var shared struct {
	once    sync.Once
	root    string
	scratch string
	report  *grade.Report
	events  []grade.Event
	err     error
}

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "labs-grade-test-")
	if err != nil {
		panic(err)
	}
	for i := range stage9a.Tests { // generous limits for busy machines
		if stage9a.Tests[i].TimeoutSeconds == 0 {
			stage9a.Tests[i].TimeoutSeconds = 60
		}
	}
	shared.root = filepath.Join(dir, "tree")
	shared.scratch = filepath.Join(dir, "tmp")
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}
