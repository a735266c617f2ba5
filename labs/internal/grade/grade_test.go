// Tests that build and run real test binaries. Most inspect the report from one shared run on the
// tree in testdata/tree.txtar. synthetic_test.go describes that tree's stages.

package grade_test

import (
	"context"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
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

// sharedRun returns the report from the shared run. The first call writes the tree to shared.root
// and grades it. Some tests call sharedRun only because they need that tree.
func sharedRun(t *testing.T) *grade.Report {
	t.Helper()
	prerequisite.Long(t, "make proof STAGE=tools")
	shared.once.Do(func() {
		layOut(t, "tree", shared.root)
		if shared.err = os.MkdirAll(shared.scratch, 0o755); shared.err != nil {
			return
		}
		os.Setenv("TMPDIR", shared.scratch)
		defer os.Unsetenv("TMPDIR")
		shared.report, shared.err = grade.Run(context.Background(), grade.Options{
			Root:        shared.root,
			Stages:      []course.Stage{stage9a, stage9b, stage9c, stage9d},
			Jobs:        4,
			MemoryBytes: 256 << 20,
			Observe:     func(e grade.Event) { shared.events = append(shared.events, e) },
		})
	})
	require.NoError(t, shared.err)
	return shared.report
}

// find returns the result of the named test.
func find(t *testing.T, r *grade.Report, name string) grade.TestResult {
	t.Helper()
	for _, test := range r.Each {
		if test.Test == name {
			return test
		}
	}
	t.Fatalf("no result of %s", name)
	return grade.TestResult{}
}

// TestOutcomes has a row for each way a test process can end.
func TestOutcomes(t *testing.T) {
	report := sharedRun(t)
	for _, want := range []struct {
		test    string
		outcome grade.Outcome
		points  int
		message string // a regular expression
	}{
		{"TestPasses", grade.Passed, 5, `^$`},
		{"TestFails", grade.Failed, 0, `^Wrong\(\) = 41\nwant 42\nat labs/tests/9a/box_test.go:25$`},
		{"TestSubtests", grade.Failed, 0,
			`^want_41: got 42\nat labs/tests/9a/box_test.go:\d+\n\(and 2 more that failed\)$`},
		{"TestHole", grade.NotImplemented, 0, `^not implemented: Put in box/box.go$`},
		{"TestHoleInMethod", grade.NotImplemented, 0, `^not implemented: Box.Take in box/box.go$`},
		{"TestHoleInGoroutine", grade.NotImplemented, 0, `^not implemented: Put in box/box.go$`},
		{"TestPanics", grade.Crashed, 0,
			`^panic: runtime error: index out of range \[3\] with length 3\nat box/box.go:\d+$`},
		{"TestHangs", grade.TimedOut, 0,
			`^still waiting after 1s, so it was stopped\nit was in box.\w+ at box/box.go:30$`},
		{"TestSpins", grade.TimedOut, 0, `^still running after 1s, so it was stopped`},
		{"TestIsStopped", grade.Passed, 1, `^$`},
		{"TestExits", grade.Crashed, 0, `^panic: unexpected call to os.Exit\(0\) during test`},
		{"TestForges", grade.Failed, 0, `^the process printed that the test passed, but exited \(status 0\)`},
		{"TestBoasts", grade.Failed, 0, `^wrong after all\n`},
		{"TestSkips", grade.Failed, 0, `^it was skipped, and a skipped test earns nothing: no time$`},
		{"TestDeadlock", grade.Crashed, 0, `^fatal error: all goroutines are asleep - deadlock!\nat box/box.go:33$`},
		{"TestOverflows", grade.Crashed, 0, `^fatal error: stack overflow\nat labs/tests/9a/box_test.go:\d+$`},
		{"TestEats", grade.Crashed, 0,
			`^killed because it used \d+ MiB of memory; the limit is 256 MiB($|\n.*box.Eat)`},
		{"TestFloods", grade.Failed, 0, `^drowned\n`},
		{"TestPrintsLinesForever", grade.TimedOut, 0, `^it printed more than 500000 lines, so it was stopped`},
		{"TestPrintsOneLineForever", grade.TimedOut, 0, `^it printed more than 125 MiB, so it was stopped`},
		{"TestLeavesChild", grade.Passed, 7, `^$`},
		{"TestForks", grade.Crashed, 0, `^killed because it had started \d+ processes$`},
		{"TestFillsTheDisk", grade.Failed, 0, `file too large`},
		{"TestMissing", grade.NotBuilt, 0, `^there is no TestMissing in labs/tests/9a$`},
		{"TestNeverBuilt", grade.NotBuilt, 0, `^the stage's tests do not compile$`},
		{"TestNeverBegins", grade.NeverBegan, 0,
			`^the program hangs before any test begins: none had begun after 1s\n` +
				`it was at asleep/asleep.go:\d+\n` +
				`look for an init function or a package variable initializer that loops or blocks$`},
		{"TestAnything", grade.NotBuilt, 0, `^the stage's tests do not compile$`},
	} {
		got := find(t, report, want.test)
		assert.Equal(t, want.outcome, got.Outcome, want.test)
		assert.Equal(t, want.points, got.Points, want.test)
		assert.Regexp(t, want.message, got.Message, want.test)
	}
	assert.Equal(t, 13, report.Points()) // 5 + 1 + 7, from the three passing tests
	assert.False(t, report.Passed())
	assert.False(t, report.Interrupted)
}

func TestWaitForTheMachineIsReported(t *testing.T) {
	assert.Positive(t, find(t, sharedRun(t), "TestIsStopped").Delayed)
}

func TestReportIsInTheOrderOfTheCourse(t *testing.T) {
	var got, want []string
	for _, test := range sharedRun(t).Each {
		got = append(got, test.Test)
	}
	for _, s := range []course.Stage{stage9a, stage9b, stage9c, stage9d} {
		for _, test := range s.Tests {
			want = append(want, test.Name)
		}
	}
	assert.Equal(t, want, got)
}

func TestBuildErrorHasTheCompilersMessages(t *testing.T) {
	report := sharedRun(t)
	got := report.Stages[1].BuildError // stage 9b
	assert.Contains(t, got, "broken/broken.go:3:25: cannot use")
	assert.NotContains(t, got, shared.root)
	assert.NotContains(t, got, "goroutine")
	want := "labs/tests/9d/main_test.go: graded tests can't have a TestMain: the grader adds its own"
	assert.Equal(t, want, report.Stages[3].BuildError) // stage 9d
}

func TestFailureHasReplayCommands(t *testing.T) {
	got := find(t, sharedRun(t), "TestFails")
	want := "make project9a RUN=TestFails"
	assert.Equal(t, want, got.Replay)
	want = "go test -trimpath -count=1 -run '^TestFails$' ./labs/tests/9a"
	assert.Equal(t, want, got.PlainReplay)
	assert.Equal(t, []string{"make project9a RUN=TestFails SEED=7"}, got.TestReplays)
}

func TestLongOutputKeepsItsBeginningAndEnd(t *testing.T) {
	got := find(t, sharedRun(t), "TestFloods").Output
	assert.LessOrEqual(t, len(got), 400<<10) // the first 192 KiB, and up to 128 KiB from the end
	assert.Contains(t, got, "bytes omitted")
	assert.Contains(t, got, "drowned")
	assert.Equal(t, "    box_test.go:16: all is well", find(t, sharedRun(t), "TestPasses").Output)
}

func TestInterruptedBuildIsNoBuildError(t *testing.T) {
	sharedRun(t)
	ctx, cancel := context.WithCancel(t.Context())
	report, err := grade.Run(ctx, grade.Options{Root: shared.root, Stages: []course.Stage{stage9a},
		Observe: func(e grade.Event) {
			if e.Building {
				cancel()
			}
		}})
	require.NoError(t, err)
	s := report.Stages[0]
	assert.True(t, report.Interrupted)
	assert.Empty(t, s.BuildError)
	assert.Equal(t, grade.NotRun, s.Tests[0].Outcome)
}

// fingerprint returns the fingerprint of the only stage in a course.
func fingerprint(t *testing.T, root string, reference overlay.Files, s course.Stage) string {
	code, err := combine.Collect(root, reference, []course.Stage{s})
	require.NoError(t, err)
	return grade.Fingerprint(root, code, s, "")
}

func TestFingerprintChangesWithEveryPackageThatIsCompiled(t *testing.T) {
	root := t.TempDir()
	write(t, root, map[string]string{
		"go.mod":                    "module tiny\n",
		"labs/tests/9a/box_test.go": `package box_test; import "tiny/box"`,
		"box/box.go":                `package box; import ("tiny/mine"; "tiny/provided")`,
		"mine/mine.go":              `package mine; import "tiny/mine/inner"`,
		"mine/inner/inner.go":       "package inner",
		"provided/provided.go":      "package provided",
	})
	s := course.Stage{ID: "9a", TestDir: "labs/tests/9a", Functions: []course.Function{{File: "box/box.go"}}}
	reference := overlay.Files{
		"go.mod": []byte("module tiny\n"), "box/box.go": []byte("package box"), "provided/provided.go": {},
	}
	for file, matters := range map[string]bool{
		"box/more.go":          true,
		"box/box_test.go":      false,
		"mine/more.go":         true,
		"mine/inner/inner.go":  true,
		"provided/provided.go": true,
		"unused/unused.go":     false,
	} {
		before := fingerprint(t, root, reference, s)
		write(t, root, map[string]string{file: "package " + path.Base(path.Dir(file)) + "; func init() {}"})
		assert.Equal(t, matters, before != fingerprint(t, root, reference, s), file)
	}
}

// Two stages, with three tests each, use a program that hangs before its first test. The grader
// must start only the first test in each stage, twice, and give the others the same outcome.
func TestHangBeforeTheFirstTestStopsTheStage(t *testing.T) {
	sharedRun(t)
	asleep := course.Stage{ID: "9c", Project: 9, TestDir: "labs/tests/9c"}
	for _, name := range []string{"TestNeverBegins", "TestNorThis", "TestNorThat"} {
		asleep.Tests = append(asleep.Tests, course.Test{Name: name, Points: 2, TimeoutSeconds: 300})
	}
	again := asleep
	again.ID = "9e"

	var started, hung []string
	report, err := grade.Run(t.Context(), grade.Options{
		Root: shared.root, Stages: []course.Stage{asleep, again}, Jobs: 1, StartTimeout: time.Second,
		Observe: func(e grade.Event) {
			if e.Started != "" {
				started = append(started, e.Stage+" "+e.Started)
			}
			if e.Hangs != "" {
				hung = append(hung, e.Stage)
			}
		}})
	require.NoError(t, err)
	assert.Equal(t, []string{"9c TestNeverBegins", "9c TestNeverBegins", "9e TestNeverBegins", "9e TestNeverBegins"},
		started)
	assert.Equal(t, []string{"9c", "9e"}, hung)
	for s, test := range report.Each {
		assert.Equal(t, grade.NeverBegan, test.Outcome, s.Stage.ID)
		assert.Zero(t, test.Points, s.Stage.ID)
		assert.Contains(t, s.Hang, "asleep/asleep.go", s.Stage.ID)
	}
	assert.False(t, report.Interrupted, "the run counts as interrupted or passed")
	assert.False(t, report.Passed(), "the run counts as interrupted or passed")
}

func TestEventsAreInOrder(t *testing.T) {
	sharedRun(t)
	state := map[string]string{} // "built" for a stage ID, "started" for a test name
	done := 0
	for _, e := range shared.events {
		switch {
		case e.Built && state[e.Stage] != "":
			t.Errorf("stage %s was built twice", e.Stage)
		case e.Built:
			state[e.Stage] = "built"
		case (e.Started != "" || e.Done != nil) && state[e.Stage] != "built":
			t.Errorf("a test of %s came before its build was done", e.Stage)
		case e.Started != "":
			state[e.Started] = "started"
		case e.Done != nil:
			done++
			if state[e.Done.Test] != "started" {
				assert.Equal(t, grade.NotBuilt, e.Done.Outcome, "%s was done before it started", e.Done.Test)
			}
		}
	}
	assert.Equal(t, len(stage9a.Tests)+3, done) // stages 9b, 9c and 9d have one test each
}

// The goroutine outlives the test, so it is still printing when the guard prints its proof.
func TestGoroutineThatKeepsPrintingCostsNoPoints(t *testing.T) {
	const runs = 50
	opts := busyOptions(t, course.Test{})
	write(t, opts.Root, map[string]string{"labs/tests/9a/busy_test.go": `package stage9a_test
import ("log"; "testing"; "time")
func TestIt(t *testing.T) { go func() { for { log.Print("tick") } }(); time.Sleep(10 * time.Millisecond) }`})
	opts.Stages[0].Tests = slices.Repeat([]course.Test{{Name: "TestIt", Points: 1}}, runs)
	report, err := grade.Run(t.Context(), opts)
	require.NoError(t, err)
	assert.Equal(t, runs, report.Points())
}

func TestNoFilesOrProcessesRemain(t *testing.T) {
	child := regexp.MustCompile(`child (\d+)`).FindStringSubmatch(find(t, sharedRun(t), "TestLeavesChild").Output)
	require.NotNil(t, child, "the test did not print the id of its child")
	assert.Eventually(t, func() bool {
		stat, err := os.ReadFile("/proc/" + child[1] + "/stat")
		return err != nil || strings.Contains(string(stat), ") Z ")
	}, time.Minute, 5*time.Millisecond, "process %s, which left its process group, is still there", child[1])

	entries, err := os.ReadDir(shared.scratch)
	require.NoError(t, err)
	assert.Empty(t, entries)
}
