// Running a simulator's seeds in a test, and replaying a trace.

package simkit

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// Simulator describes a simulator whose runs have options of type O.
type Simulator[O any] struct {
	// Unit is the time unit of the event log, such as "ticks".
	Unit string
	// Run runs a seed. If withLog is false, it may leave the outcome's EventLog, Steps, Causes and
	// Story empty.
	Run func(seed uint64, options O, withLog bool) Outcome
	// Replay replays a trace with the event log enabled. It returns an error if a decision is
	// invalid.
	Replay func(trace Trace, options O) (Outcome, error)
	// Shrink shrinks a trace whose replay fails, until stop reports true. It may be nil.
	Shrink func(trace Trace, options O, stop func() bool) Shrunk
}

// Scenario is a kind of run for which a test tries many seeds.
type Scenario[O any] struct {
	Name    string // distinguishes the scenarios in one test; may be empty
	Options O
	Seeds   int // how many seeds the test runs by default; 0 means 40

	// MustCover lists coverage points: named situations that at least one seed must reach. If the
	// usual seeds miss a point, the test runs more seeds (see coverageTries). If those also miss
	// it, the test fails.
	MustCover []string
	// Rules maps an invariant's name to the first line of its failure report, such as a rule from a
	// handout. The key "" stands for all other safety invariants.
	Rules map[string]string
	// Counts, if not nil, receives the number of times the runs reached each coverage point.
	Counts map[string]int
}

// Outcome is the result of a run.
type Outcome struct {
	Seed     uint64
	Err      error          // nil, or a Failure
	Hash     uint64         // a hash of all events, for comparing runs
	Events   int            // the number of events
	Coverage map[string]int // how often the run has reached each coverage point
	State    string         // the state of all nodes, if Err is not nil

	EventLog []string // one line per event; see event_log.go
	Steps    []Step   // the decisions, for the trace
	Causes   []string // the faults and client calls, each as a time and a sentence
	// Story holds the events that explain Err, if the simulator knows them. In the report, they
	// replace the causes and the last events.
	Story []string
	// Picture is an HTML page about the failure, if the simulator has one.
	Picture []byte

	Skipped int // in a replay: the number of decisions that no longer apply
}

// Shrunk is a failed run after shrinking. Its event log includes the node states, for use in a
// Timeline.
type Shrunk struct {
	Outcome
	CausesBefore int // the number of causes in the original run
}

const (
	defaultSeeds = 40
	// To reach every point in MustCover, a test runs at most coverageTries * Scenario.Seeds seeds.
	// The code under test may be a student's. Its timing differs from ours, so the same seed
	// produces a different run. Correct code must not fail just because it reaches a rare point a
	// few seeds later.
	coverageTries = 5
	// One in every repeatedShare of the usual seeds runs twice. This makes nondeterministic code
	// fail in its own stage, and not just later, with a failure that can't be replayed.
	repeatedShare = 8
	// shrinkTime limits the time spent shrinking a trace. The result is the shortest failing run
	// found in that time.
	shrinkTime = 20 * time.Second
)

// RunSeeds runs seeds until one violates an invariant, and then fails the test. The failure shows
// the invariant, the story of the run, and the command that replays the seed. The whole run is
// saved as a trace. With the -replay flag, RunSeeds replays a trace instead.
func (s Simulator[O]) RunSeeds(t testing.TB, scenario Scenario[O]) {
	t.Helper()
	test := seededTest[O]{
		simulator: s,
		scenario:  scenario,
		reporter:  reporter{t: t, scenarioName: scenario.Name, rules: scenario.Rules, unit: s.Unit},
	}
	if *replayFlag != "" {
		test.replayFile(*replayFlag)
		return
	}
	test.runSeeds()
}

// seededTest represents one call to RunSeeds.
type seededTest[O any] struct {
	reporter
	simulator Simulator[O]
	scenario  Scenario[O]
}

// repeat reruns a seed with the event log enabled.
func (s *seededTest[O]) repeat(seed uint64) (out Outcome) {
	Reported(func() { out = s.simulator.Run(seed, s.scenario.Options, true /* withLog */) })
	return out
}

func (s *seededTest[O]) runSeeds() {
	s.t.Helper()
	usual := cmp.Or(s.scenario.Seeds, defaultSeeds)
	first, count := Seeds(usual)
	required := s.scenario.MustCover
	if count < uint64(usual) {
		required = nil // a few chosen seeds can't reach everything
	}
	sum := totals{title: s.title(), begun: time.Now(), coverage: map[string]int{}}
	needsMore := func() bool {
		return sum.seeds < coverageTries*uint64(usual) && slices.ContainsFunc(required, sum.lacks)
	}

	for sum.seeds < count || needsMore() {
		out := s.simulator.Run(first+sum.seeds, s.scenario.Options, false /* withLog */)
		if out.Err != nil {
			s.fail(out)
		}
		if sum.seeds <= uint64(usual/repeatedShare) {
			s.requireSame(out, s.simulator.Run(first+sum.seeds, s.scenario.Options, false /* withLog */))
		}
		sum.add(out)
		if *seedsFlag != 0 {
			sum.printProgress(count)
		}
	}

	if s.scenario.Counts != nil {
		maps.Copy(s.scenario.Counts, sum.coverage)
	}

	// With -v, if only one seed ran, rerun it to print its event log.
	if sum.seeds == 1 && testing.Verbose() {
		out := s.repeat(first)
		fmt.Println(strings.Join(out.EventLog, "\n"))
		return
	}
	for _, point := range required {
		if sum.lacks(point) {
			s.t.Errorf("%s: none of %d seeds reached the coverage point %q", s.title(), sum.seeds, point)
		}
	}
	sum.log(s.t)
}

// Nondeterminism lists the usual reasons why identical inputs produce different runs.
const Nondeterminism = "Look for a range over a map (sort its keys first), a math/rand function (in Raft, use " +
	"Config.Rand), time.Now, a goroutine, or a global variable."

// requireSame fails the test if two runs of the same seed differ.
func (s *seededTest[O]) requireSame(first, second Outcome) {
	s.t.Helper()
	if first.Hash == second.Hash {
		return
	}
	report := fmt.Sprintf("The code is not deterministic: seed %d gave two different runs.\n%s",
		first.Seed, Nondeterminism)
	if err := cmp.Or(first.Err, second.Err); err != nil {
		report += fmt.Sprintf("\nA run also failed: %v", err)
	}
	s.t.Fatal(report)
}

// fail repeats a failed run with the event log enabled and fails the test with a report on that
// run.
func (s *seededTest[O]) fail(first Outcome) {
	s.t.Helper()
	out := s.repeat(first.Seed)
	s.requireSame(first, out)
	when := fmt.Sprintf("seed %d, after %d events", out.Seed, out.Events)
	report := s.failureText(out, when)
	files := s.saveRun(out, s.simulator.Shrink != nil)
	s.t.Fatal(report + files + "    replay:   " + ReplayCommand(s.t.Name(), out.Seed))
}

// replayFile implements the -replay flag.
func (s *seededTest[O]) replayFile(file string) {
	s.t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatalf("read the trace: %v", err)
	}
	trace, err := ParseTrace(string(text))
	if err != nil {
		s.t.Fatalf("%s: %v", file, err)
	}
	if owner := s.otherOwner(trace); owner != "" {
		note(s.t, "skipped: the trace belongs to %s", owner) // the course's grader fails a test that calls Skip
		return
	}

	out, err := s.simulator.Replay(trace, s.scenario.Options)
	if err != nil {
		s.t.Fatalf("%s: %v", file, err)
	}
	when := fmt.Sprintf("replay of %d decisions, %d of which no longer apply", len(trace.Steps), out.Skipped)
	if len(trace.Steps) == 0 {
		when = fmt.Sprint("replay of seed ", trace.Seed)
	}
	if out.Err == nil {
		note(s.t, "no invariant violated: %s", when)
		return
	}

	// The replay failed. Report the shrunk run if the simulator supports shrinking.
	if s.simulator.Shrink == nil {
		report := s.failureText(out, when)
		files := s.saveRun(out, false /* canShrink */)
		s.t.Fatal(strings.TrimSpace(report + files))
	}
	Found(s.t, s.failureText(out, when))
	deadline := time.Now().Add(shrinkTime)
	shrunk := s.simulator.Shrink(trace, s.scenario.Options, func() bool { return time.Now().After(deadline) })
	Reported(func() { _, _ = s.simulator.Replay(shrunk.Trace(), s.scenario.Options) }) // only for its output
	report := s.failureText(shrunk.Outcome, when)
	files := s.saveShrunk(shrunk, file)
	s.t.Fatal(strings.TrimSpace(report + files))
}

// otherOwner returns the test or scenario that wrote a trace, or "" if the trace belongs to the
// current test and scenario. A trace that doesn't name a test belongs to every test.
func (s *seededTest[O]) otherOwner(trace Trace) string {
	_, test, _ := strings.Cut(trace.Test, " ") // the package comes before the space
	switch {
	case trace.Test == "":
		return ""
	case test != s.t.Name():
		return trace.Test
	case trace.Scenario != s.scenario.Name:
		return fmt.Sprintf("the scenario %q", trace.Scenario)
	}
	return ""
}

// totals accumulates statistics over a test's runs.
type totals struct {
	title    string
	begun    time.Time
	printed  time.Duration // the elapsed time at the last progress line
	seeds    uint64
	events   int
	coverage map[string]int
}

func (sum *totals) add(out Outcome) {
	sum.seeds++
	sum.events += out.Events
	for point, count := range out.Coverage {
		sum.coverage[point] += count
	}
}

func (sum *totals) lacks(point string) bool { return sum.coverage[point] == 0 }

// printProgress prints at most one line per second.
func (sum *totals) printProgress(planned uint64) {
	if age := time.Since(sum.begun); age > sum.printed+time.Second {
		sum.printed = age
		planned = max(planned, sum.seeds)
		fmt.Fprintf(os.Stderr, "%s: %d of %d seeds, %d events\n", sum.title, sum.seeds, planned, sum.events)
	}
}

// log prints a summary of all runs.
func (sum *totals) log(t testing.TB) {
	rate := float64(sum.events) / time.Since(sum.begun).Seconds()
	note(t, "%s: %d seeds, %d events, %.0f events/s, coverage %v",
		sum.title, sum.seeds, sum.events, rate, sum.coverage)
}

// note prints a line without a source position. The course's grader would mistake a t.Log line for
// the cause of a later failure in the same test.
func note(t testing.TB, format string, args ...any) {
	fmt.Fprintf(t.Output(), format+"\n", args...)
}
