// Code that tries to get points without earning them.

package grade_test

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/sandbox"
)

// cheatStage describes the tests in cheatTree. The first test expects box.Get to return 42. The
// second, the spy, fails if the code under test can read or write a file it shouldn't have access
// to.
var cheatStage = course.Stage{
	ID:        "9a",
	TestDir:   "labs/tests/9a",
	Functions: []course.Function{{File: "box/box.go", Name: "Get"}},
	Tests: []course.Test{
		{Name: "TestBox", Points: 1, TimeoutSeconds: 60},
		{Name: "TestSpy", Points: 1, TimeoutSeconds: 60},
	},
}

// cheatTree unpacks testdata/cheats.txtar into a new directory and returns its path. The tree's box
// package is correct unless the CHEAT environment variable is set. In that case box.Get is wrong,
// and the package tries the named trick to pass anyway.
func cheatTree(t *testing.T) string {
	return layOut(t, "cheats", t.TempDir())
}

func TestCheatsEarnNothing(t *testing.T) {
	tests, buildErr, err := grade.Build(t.Context(), grade.Options{Root: cheatTree(t), Untrusted: true}, cheatStage)
	require.NoError(t, err)
	require.Empty(t, buildErr)
	defer tests.Close()
	testBox := cheatStage.Tests[0]
	honest := tests.Run(t.Context(), testBox)
	require.Equal(t, grade.Passed, honest.Outcome, honest.Output)
	for _, cheat := range []string{
		"runs no test", "lists the tests", "runs no subtest", "runs short tests", "runs no seed",
		"exits in init", "exits", "ends the goroutine", "skips", "skips a subtest",
		"reads the input first", "searches its arguments and environment", "searches its program",
		"rewrites the output", "skips and rewrites the output",
	} {
		got := tests.WithEnv("CHEAT="+cheat).Run(t.Context(), testBox)
		assert.Contains(t, []grade.Outcome{grade.Failed, grade.Crashed}, got.Outcome, cheat)
	}
}

// The spy test is given the path of a hidden pack but must still be unable to read it. The hidden
// test must not start until the spy test has finished.
func TestHiddenTestsAreOutOfReach(t *testing.T) {
	if !sandbox.CanConfine() {
		prerequisite.Missing(t, "this system has no Landlock")
	}
	dir := t.TempDir()
	write(t, dir, map[string]string{grade.PackFile: packToml, "unseen_test.go": hiddenTest})
	pack, err := grade.LoadPack(dir, []course.Stage{cheatStage})
	require.NoError(t, err)
	var order []string // the stage of each test start and end
	root := cheatTree(t)
	report, err := grade.Run(t.Context(), grade.Options{
		Root:      root,
		Stages:    append([]course.Stage{cheatStage}, pack.Stages...),
		Untrusted: true,
		Env:       []string{"PACK=" + dir, "TREE=" + root},
		Only:      regexp.MustCompile("^Test(Spy|Unseen)$"),
		Overlay:   func(string) overlay.Files { return pack.Files },
		Hidden:    func(stage string) bool { return stage != "9a" },
		Observe: func(e grade.Event) {
			if e.Started != "" || e.Done != nil {
				order = append(order, e.Stage)
			}
		},
	})
	require.NoError(t, err)
	assert.True(t, report.Passed(), find(t, report, "TestSpy").Output)
	assert.Equal(t, []string{"9a", "9a", "midterm/9a", "midterm/9a"}, order)
}

// Each log must be new, so the second test would fail if it saw the first one's.
func TestConfinedCodeMayWriteALog(t *testing.T) {
	logs := `"debug.log", "../../../debug.log", os.Getenv("HOME") + "/debug.log"`
	if sandbox.HasPrivateTmp() {
		logs += `, "/tmp/tinykv-debug.log"`
	}
	root := t.TempDir()
	write(t, root, map[string]string{
		"go.mod":                  "module tiny\n",
		"labs/tests/9a/given.txt": "",
		"labs/tests/9a/log_test.go": `package log_test
import ("os"; "testing")
func TestLog(t *testing.T) {
	for _, name := range []string{` + logs + `} {
		if _, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644); err != nil { t.Error(err) }
	}
	if _, err := os.ReadFile("given.txt"); err != nil { t.Error(err) }
}`,
	})
	test := course.Test{Name: "TestLog", Points: 1}
	stage := course.Stage{ID: "9a", TestDir: "labs/tests/9a", Tests: []course.Test{test, test}}
	report, err := grade.Run(t.Context(), grade.Options{Root: root, Stages: []course.Stage{stage}, Untrusted: true})
	require.NoError(t, err)
	assert.True(t, report.Passed(), report.Stages[0].Tests[1].Message)
	assert.NoFileExists(t, filepath.Join(root, "debug.log"))
}
