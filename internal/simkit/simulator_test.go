// These tests run RunSeeds on tiny fake simulators and check what it reports.

package simkit

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// complaints is a testing.TB that records errors instead of failing the real test. Fatal and Fatalf
// panic with a Failure, which Catch turns into an error.
type complaints struct {
	testing.TB
	errors []string
}

func (c *complaints) Errorf(format string, args ...any) {
	c.errors = append(c.errors, fmt.Sprintf(format, args...))
}

func (c *complaints) Fatal(args ...any) { panic(Failure{Text: fmt.Sprint(args...)}) }

func (c *complaints) Fatalf(format string, args ...any) { c.Fatal(fmt.Sprintf(format, args...)) }

// setFlag sets a flag for the rest of the test.
func setFlag[T any](t *testing.T, flag *T, value T) {
	old := *flag
	*flag = value
	t.Cleanup(func() { *flag = old })
}

func TestSeedsObeyTheFlags(t *testing.T) {
	for _, c := range []struct{ seed, seeds, first, count uint64 }{
		{first: 1, count: 3},
		{seed: 7, first: 7, count: 1},
		{seeds: 2, first: 1, count: 2},
		{seed: 7, seeds: 2, first: 7, count: 2},
	} {
		setFlag(t, seedFlag, c.seed)
		setFlag(t, seedsFlag, c.seeds)
		first, count := Seeds(3)
		assert.Equal(t, c.first, first, "-seed=%d -seeds=%d", c.seed, c.seeds)
		assert.Equal(t, c.count, count, "-seed=%d -seeds=%d", c.seed, c.seeds)
	}
}

func TestMoreSeedsRunUntilACoveragePointIsReached(t *testing.T) {
	// The scenario has 10 seeds, so at most 10 * coverageTries = 50 seeds run.
	for _, c := range []struct{ reachedBy, runs, errors int }{
		{reachedBy: 3, runs: 10},
		{reachedBy: 23, runs: 23},
		{reachedBy: 51, runs: 50, errors: 1},
	} {
		test := &complaints{TB: t}
		runs := 0
		run := func(seed uint64, _ any, _ bool) (out Outcome) {
			runs = int(seed) // the first seeds run twice but count once
			if runs == c.reachedBy {
				out.Coverage = map[string]int{"rare": 1}
			}
			return out
		}
		Simulator[any]{Run: run}.RunSeeds(test, Scenario[any]{Seeds: 10, MustCover: []string{"rare"}})
		assert.Equal(t, c.runs, runs, "runs, if run %d reaches the point", c.reachedBy)
		assert.Len(t, test.errors, c.errors, "errors, if run %d reaches the point", c.reachedBy)
	}
}

// picking is a minimal simulator whose only option is a bad number. Seed n picks the numbers below
// n, one per decision, and fails if it picks the bad number.
var picking = Simulator[uint64]{
	Run: func(seed, bad uint64, _ bool) Outcome {
		var numbers []uint64
		for n := range seed {
			numbers = append(numbers, n)
		}
		return pick(seed, numbers, bad)
	},
	Replay: func(trace Trace, bad uint64) (Outcome, error) {
		numbers, err := ParseDecisions(trace, parsePick)
		return pick(trace.Seed, numbers, bad), err
	},
	Shrink: func(trace Trace, bad uint64, stop func() bool) Shrunk {
		numbers, _ := ParseDecisions(trace, parsePick)
		shrinker := Shrinker[uint64]{
			Fails:  func(list []uint64) ([]uint64, bool) { return list, slices.Contains(list, bad) },
			Groups: []func(uint64) bool{func(uint64) bool { return true }},
			Stop:   stop,
		}
		return Shrunk{Outcome: pick(trace.Seed, shrinker.Shrink(numbers), bad), CausesBefore: len(numbers)}
	},
}

// pick returns the outcome of a run that picks the given numbers.
func pick(seed uint64, numbers []uint64, bad uint64) Outcome {
	out := Outcome{Seed: seed}
	for _, n := range numbers {
		text := "pick " + strconv.FormatUint(n, 10)
		out.Steps = append(out.Steps, Step{Decision: text})
		out.Causes = append(out.Causes, "0 "+text)
		if n == bad {
			out.Err = Failure{Invariant: "luck", Text: text}
		}
	}
	return out
}

func parsePick(_ Time, words *Words) uint64 { return words.NumberAfter("pick") }

// runPicking returns the test's report, or nil if it passes.
func runPicking(t *testing.T, scenario Scenario[uint64]) error {
	return Catch(func() { picking.RunSeeds(&complaints{TB: t}, scenario) })
}

// traceOf returns the file named in a report's "trace: FILE" line.
func traceOf(t *testing.T, report error) string {
	require.Error(t, report)
	return firstGroup(regexp.MustCompile(`trace: +(\S+)`), report.Error())
}

// The bad number is 6, so seed 7 is the first to fail. It picks the seven numbers 0 to 6, and
// shrinking leaves only "pick 6".
func TestTraceOfAFailureReplaysAndShrinks(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	scenario := Scenario[uint64]{Name: "six", Options: 6}
	report := runPicking(t, scenario)
	assert.ErrorContains(t, report, "-seed=7")

	setFlag(t, replayFlag, traceOf(t, report))
	report = runPicking(t, scenario)
	assert.ErrorContains(t, report, "from 7 to 1 faults")
	shrunk, err := os.ReadFile(traceOf(t, report))
	require.NoError(t, err)
	assert.Contains(t, string(shrunk), "# seed: 7\n0.000 pick 6\n# failure: luck: pick 6\n")
}

func TestReplayKeepsAnEditedTrace(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	scenario := Scenario[uint64]{Name: "six", Options: 6}
	setFlag(t, replayFlag, traceOf(t, runPicking(t, scenario)))
	shrunk := traceOf(t, runPicking(t, scenario))
	text, err := os.ReadFile(shrunk)
	require.NoError(t, err)
	edited := string(text) + "0.000 pick 9\n"
	require.NoError(t, os.WriteFile(shrunk, []byte(edited), 0o644))

	setFlag(t, replayFlag, shrunk)
	assert.ErrorContains(t, runPicking(t, scenario), "from 2 to 1 faults")
	text, err = os.ReadFile(shrunk)
	require.NoError(t, err)
	assert.Equal(t, edited, string(text))
}

func TestOtherScenarioSkipsATrace(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	report := runPicking(t, Scenario[uint64]{Name: "one", Options: 6})
	setFlag(t, replayFlag, traceOf(t, report))
	assert.NoError(t, runPicking(t, Scenario[uint64]{Name: "another", Options: 6}))
}

func TestSeedWithTwoDifferentRunsIsReported(t *testing.T) {
	for _, result := range []error{nil, Failure{}} {
		var runs uint64
		run := func(uint64, any, bool) Outcome {
			runs++
			return Outcome{Err: result, Hash: runs}
		}
		report := Catch(func() { Simulator[any]{Run: run}.RunSeeds(&complaints{TB: t}, Scenario[any]{}) })
		assert.ErrorContains(t, report, "two different runs")
	}
}

func TestPanicShowsWhereItHappened(t *testing.T) {
	err := Catch(func() { panic("boom") })
	assert.Regexp(t, `^panic: boom\nat \S*simkit/simulator_test.go:\d+\n`, err.Error())
}
