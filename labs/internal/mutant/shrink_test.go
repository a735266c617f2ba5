// A slow test of shrinking. A failing seeded test leaves a trace of its run. Replaying the trace
// shrinks it to fewer faults and client calls, so that a student can follow the failure.

package mutant

import (
	"flag"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

var (
	shrinkStages = flag.String("shrink", "", "shrink the failures of mutants of the stages that match this `pattern`")
	shrinkEvery  = flag.Int("every", 0,
		"also shrink the failure of every n-th mutant, even if a test without seeds kills it")
)

// failuresPerMutant is the number of failing seeds to shrink. Few mutants need a seeded test, so
// one failure each would be too few to tell whether nine out of ten shrink.
const failuresPerMutant = 4

// TestFailuresShrink uses the mutants that only seeded tests kill. Nine out of ten failures must
// shrink to at most 20 faults and client calls. Each shrunk trace must pass with the reference. The
// shrunk traces are kept in .labs/shrunk.
func TestFailuresShrink(t *testing.T) {
	if *shrinkStages == "" {
		t.Skip("takes minutes: make stress NAME=shrink")
	}
	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	var sizes []int
	for _, stage := range course.Stages() {
		selected := regexp.MustCompile(*shrinkStages).MatchString(stage.ID)
		hasSeeds := slices.ContainsFunc(stage.Tests, func(t course.Test) bool { return t.Seeded })
		if selected && hasSeeds {
			t.Run(stage.ID, func(t *testing.T) { sizes = append(sizes, shrinkStage(t, root, stage)...) })
		}
	}
	if len(sizes) == 0 {
		t.Skip("no mutant of these stages needs a seeded test: add -every 5")
	}
	slices.Sort(sizes)
	const maxSize = 20
	short, _ := slices.BinarySearch(sizes, maxSize+1) // the number of sizes up to maxSize
	t.Logf("%d of %d failures have at most 20 faults and client calls: %v", short, len(sizes), sizes)
	assert.GreaterOrEqual(t, 10*short, 9*len(sizes)) // at least nine out of ten
}

// shrinkStage returns the number of faults and client calls in each shrunk failure. It skips
// mutants that need their own build.
func shrinkStage(t *testing.T, root string, stage course.Stage) (sizes []int) {
	tree, err := overlay.Read(root)
	require.NoError(t, err)
	entries, err := Load(root, Mutants, stage)
	require.NoError(t, err)
	r := &run{Options: Options{Root: root, Stage: stage, Entries: entries}, traceDir: ".labs/shrunk"}
	for _, e := range entries {
		changed, err := overlay.Apply(tree, e.Edits)
		require.NoError(t, err)
		r.changes = append(r.changes, changed)
	}
	require.NoError(t, r.buildCommon(t.Context(), tree))
	defer r.common.Close()
	require.True(t, passesWithoutSeeds(t, r.common, stage))

	for i, e := range entries {
		if !r.inCommon[i] || e.Survives != "" {
			continue
		}
		mutant := r.common.WithEnv(Selection(i))
		onlySeeded := passesWithoutSeeds(t, mutant, stage)
		isSampled := *shrinkEvery != 0 && i%*shrinkEvery == 0
		if !onlySeeded && !isSampled {
			continue
		}
		name := fmt.Sprintf("%s (only seeded: %t)", e.Name, onlySeeded)
		sizes = append(sizes, shrinkFailures(t, r, mutant, name)...)
	}
	return sizes
}

// passesWithoutSeeds runs all unseeded tests in one process.
func passesWithoutSeeds(t *testing.T, program *grade.Tests, stage course.Stage) bool {
	var names []string
	for _, test := range stage.Tests {
		if !test.Seeded {
			names = append(names, test.Name)
		}
	}
	// This flag comes after the grader's own -test.run, so it wins. The grader still needs a test
	// name, and marks that test as passed only if the whole process succeeds.
	all := "-test.run=^(" + strings.Join(names, "|") + ")$"
	return program.Run(t.Context(), course.Test{Name: names[0]}, all, "-test.failfast").Outcome == grade.Passed
}

// shrunkLine matches the result of shrinking, such as "from 120 to 9 faults", and captures the size
// after shrinking.
var shrunkLine = regexp.MustCompile(`from \d+ to (\d+) faults.*`)

// traceSeed matches a trace's name and captures the seed.
var traceSeed = regexp.MustCompile(`-seed(\d+)\.trace$`)

// shrinkFailures finds the first test in which the mutant fails and leaves a trace. It shrinks that
// test's first few failing seeds and returns their sizes, or nil if there is no such test.
func shrinkFailures(t *testing.T, r *run, mutant *grade.Tests, name string) (sizes []int) {
	for _, test := range r.Stage.Tests {
		if !test.Seeded {
			continue
		}
		failed := mutant.Run(t.Context(), test)
		// The simulator's report has the label "draw it:" before the command that replays a trace.
		if len(failed.Traces) == 0 || !strings.Contains(failed.Message, "draw it:") {
			continue
		}
		test.TimeoutSeconds = 300 // the next failure may be hundreds of seeds away
		for {
			trace := firstTrace(t, r, failed, name)
			sizes = append(sizes, shrinkTrace(t, r, mutant, test, trace, name))
			if len(sizes) == failuresPerMutant {
				return sizes
			}
			seed, err := strconv.Atoi(traceSeed.FindStringSubmatch(trace)[1])
			require.NoError(t, err)
			failed = mutant.Run(t.Context(), test, fmt.Sprint("-seed=", seed+1), "-seeds=2000")
		}
	}
	return nil
}

// shrinkTrace shrinks a trace and returns how many faults and client calls remain.
func shrinkTrace(t *testing.T, r *run, mutant *grade.Tests, test course.Test, trace, name string) int {
	test.TimeoutSeconds = 60 // the shrinker must stop after 20 seconds
	shrunk := mutant.Run(t.Context(), test, "-replay="+trace)
	m := shrunkLine.FindStringSubmatch(shrunk.Message + shrunk.Output)
	require.NotNil(t, m, "%s: the replay is not shrunk: %s %.300s", name, shrunk.Outcome, shrunk.Message)
	t.Logf("%s: %s, %.1f s: %s", name, m[0], shrunk.Duration.Seconds(), shrunk.Traces[0])

	reference := r.common.Run(t.Context(), test, "-replay="+firstTrace(t, r, shrunk, name))
	assert.Equal(t, grade.Passed, reference.Outcome, "the reference with the trace of %s", name)
	size, err := strconv.Atoi(m[1])
	require.NoError(t, err)
	return size
}

// firstTrace returns the path of the first trace left by a run.
func firstTrace(t *testing.T, r *run, result grade.TestResult, name string) string {
	i := slices.IndexFunc(result.Traces, func(file string) bool { return strings.HasSuffix(file, ".trace") })
	require.GreaterOrEqual(t, i, 0, "%s: the run has left no trace: %s %.300s", name, result.Outcome, result.Message)
	return filepath.Join(r.Root, result.Traces[i])
}
