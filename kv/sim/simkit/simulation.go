package simkit

import (
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Running seeds in a test, with this simulator or another one. The flags of the test binary:
//
//	-seed N          run this seed only; with -v, print its event log even if it passes
//	-seeds N         run N seeds instead of the test's default, and print the progress
//	-seed A -seeds N run the seeds A, A+1, ... A+N-1
//	-replay FILE     replay the decisions of a trace, as far as they still apply; if the run fails, shrink and draw it

// Simulation configures how a test uses a simulator.
type Simulation struct {
	Scenario string // distinguishes several scenarios of one test in the output; may be empty
	Seeds    int    // number of seeds that the test runs by default; 0 means 40
	// coverage points that some seed must reach; more seeds run if need be, and then the test fails
	MustCover []string
	// by invariant: the first line of a failure; the key "" is for all other rules of safety
	Rules map[string]string
	Unit  string // the unit of the times in the event log; default "ticks"

	// Run runs a seed. EventLog and Trace of the outcome are needed only if withLog is true.
	Run func(seed uint64, withLog bool) Outcome
	// Replay replays a trace that Outcome.Trace returned, possibly edited. It returns an error if
	// the text is invalid.
	Replay func(trace string) (Outcome, error)
	// Shrink shrinks a trace whose replay fails, until stop reports true. It may be nil.
	Shrink func(trace string, stop func() bool) Shrunk
}

// Outcome is the result of a run.
type Outcome struct {
	Seed     uint64
	Err      error // nil, or what failed, usually a Failure
	Hash     uint64
	Events   int
	Coverage []CoveragePoint

	EventLog []string // one line for each event
	Causes   []string // the faults and client calls: each a time and a sentence
	// The events that explain Err, if the simulator knows them; they replace Causes and the last
	// events.
	Story []string
	State string // the state of all nodes, if Err is not nil
	// returns the run as a file, whose second line is "# test: " and the test
	Trace       func(test, scenario string) string
	Attachments []Attachment // further files about the failure

	Decisions, Skipped int // in a replay: the number of decisions, and how many of them no longer apply
}

// CoveragePoint counts how often something of interest happened in a run.
type CoveragePoint struct {
	Name  string
	Count int
}

// Attachment is a file that is saved next to the trace of a failure.
type Attachment struct {
	Name      string // for the reader, such as "picture"
	Extension string // the end of the file name, such as ".html"
	Content   []byte
}

// coverageTries is how many times its number of seeds a test runs at most, to reach all of
// MustCover. Correct code with another timing has other runs, and must not fail because a rare
// event happens a few seeds later.
const coverageTries = 5

// RunSimulation runs seeds until one violates an invariant, and then fails the test. The failure
// shows the invariant, the story of the run, and the command that replays the seed. The whole run
// is saved as a trace.
func RunSimulation(t testing.TB, s Simulation) {
	t.Helper()
	if file := flagValue("replay"); file != "" {
		s.replayFile(t, file)
		return
	}
	first, count := s.flags()
	covered := map[string]int{}
	begin := time.Now()
	events := 0
	reported, limit := begin, count
	if count >= s.defaultSeeds() {
		limit = max(count, coverageTries*s.defaultSeeds())
	}
	isMissing := func(point string) bool { return covered[point] == 0 }
	for seed := first; seed < first+count; seed++ {
		out := s.Run(seed, false)
		events += out.Events
		for _, point := range out.Coverage {
			covered[point.Name] += point.Count
		}
		if out.Err != nil {
			s.reportFailure(t, out)
		}
		if seed+1 == first+count && count < limit && slices.ContainsFunc(s.MustCover, isMissing) {
			count++
		}
		if flagValue("seeds") != "0" && time.Since(reported) > time.Second {
			reported = time.Now()
			fmt.Fprintf(os.Stderr, "%s: %d of %d seeds, %d events\n", s.title(t), seed-first+1, count, events)
		}
	}
	if count == 1 && testing.Verbose() {
		io.WriteString(os.Stdout, strings.Join(s.Run(first, true).EventLog, "\n")+"\n")
		return
	}
	for _, what := range s.MustCover {
		if isMissing(what) && count >= s.defaultSeeds() {
			t.Errorf("%s: none of %d seeds reached the coverage point %q", s.title(t), count, what)
		}
	}
	s.logSummary(t, count, events, time.Since(begin), covered)
}

// logSummary logs the number of seeds and the coverage. It doesn't call t.Helper, so that the
// summary shows this file's name, while a failure shows the test's file.
func (s *Simulation) logSummary(t testing.TB, seeds uint64, events int, took time.Duration, covered map[string]int) {
	t.Logf("%s: %d seeds, %d events, %.0f events/s, coverage %v",
		s.title(t), seeds, events, float64(events)/took.Seconds(), covered)
}

func (s *Simulation) defaultSeeds() uint64 {
	if s.Seeds == 0 {
		return 40
	}
	return uint64(s.Seeds)
}

// flags returns the first seed and the number of seeds.
func (s *Simulation) flags() (first, count uint64) {
	first, count = 1, s.defaultSeeds()
	seed, seeds := flagNumber("seed"), flagNumber("seeds")
	if seed != 0 {
		first, count = seed, 1
	}
	if seeds != 0 {
		count = seeds
	}
	return first, count
}

func (s *Simulation) title(t testing.TB) string {
	if s.Scenario == "" {
		return t.Name()
	}
	return t.Name() + ": " + s.Scenario
}

// reportFailure fails the test with a full report about a run.
func (s *Simulation) reportFailure(t testing.TB, out Outcome) {
	t.Helper()
	rerun := s.Run(out.Seed, true)
	if rerun.Hash != out.Hash {
		t.Fatalf(
			"seed %d gave two different runs: %v, then %v. The code must not depend on map order, clocks or global "+
				"randomness", out.Seed, out.Err, rerun.Err)
	}
	t.Fatal(s.failureText(rerun, fmt.Sprintf("seed %d, after %d events", rerun.Seed, rerun.Events)) +
		s.saveRun(t, rerun) +
		"    replay:   " + replayCommand(packagePath(), t.Name(), out.Seed))
}

// replayCommand returns the command that runs a seed again. The graded tests of the course need the
// course's own command, which completes the learner's code.
func replayCommand(path, test string, seed uint64) string {
	if stage, ok := strings.CutPrefix(path, "./labs/tests/"); ok {
		top, _, _ := strings.Cut(test, "/")
		return fmt.Sprintf("make project%s RUN=%s SEED=%d", stage, top, seed)
	}
	return fmt.Sprintf("go test %s -count=1 -run '%s' -seed=%d", path, runPattern(test), seed)
}

// saveRun saves the files of a run, whose names depend only on the test and the seed. It returns
// their names for the report.
func (s *Simulation) saveRun(t testing.TB, out Outcome) string {
	name := strings.NewReplacer("/", "-", " ", "_", ".", "").Replace(packagePath() + "-" + t.Name() + "-" + s.Scenario)
	name = filepath.Join(traceDir(), fmt.Sprintf("%s-seed%d", strings.Trim(name, "-"), out.Seed))
	lines := saveFile("trace", name+".trace", []byte(out.Trace(packagePath()+" "+t.Name(), s.Scenario)))
	if s.Shrink != nil {
		lines += "    draw it:  make replay FILE=" + name + ".trace\n"
	}
	for _, b := range out.Attachments {
		lines += saveFile(b.Name, name+b.Extension, b.Content)
	}
	return lines
}

func traceDir() string { return filepath.Join(os.TempDir(), "tinykv-traces") }

// shrinkTime limits the shrinking of a trace. The result is the shortest failing run found in that
// time.
const shrinkTime = 20 * time.Second

// reportShrunk shrinks the failing trace from a file, saves the result as a trace and as a page,
// and returns the report about it.
func (s *Simulation) reportShrunk(t testing.TB, file, trace, when string) string {
	began := time.Now()
	shrunk := s.Shrink(trace, func() bool { return time.Since(began) > shrinkTime })
	summary := fmt.Sprintf("from %d to %d faults and client calls, in a run of %d decisions",
		shrunk.Before, len(shrunk.Causes), shrunk.Decisions)
	page := Timeline{
		Title:    s.title(t),
		Summary:  "Shrunk " + summary + ".",
		Unit:     "ticks",
		Causes:   shrunk.Causes,
		EventLog: shrunk.EventLog,
		Failure:  strings.TrimSpace(fmt.Sprintf("%s\n%v", s.headline(Invariant(shrunk.Err)), shrunk.Err)),
	}
	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(file), ".trace"), "-shrunk")
	name = filepath.Join(traceDir(), name+"-shrunk")
	return s.failureText(shrunk.Outcome, when) + "    shrunk:   " + summary + "\n" +
		saveFile("trace", name+".trace", []byte(shrunk.Trace(packagePath()+" "+t.Name(), s.Scenario))) +
		saveFile("page", name+".html", page.HTML())
}

func saveFile(what, file string, content []byte) string {
	err := os.MkdirAll(filepath.Dir(file), 0o755)
	if err == nil {
		err = os.WriteFile(file, content, 0o644)
	}
	if err != nil {
		return fmt.Sprintf("    %-9s not saved: %v\n", what+":", err)
	}
	return fmt.Sprintf("    %-9s %s\n", what+":", file)
}

// replayFile implements -replay.
func (s *Simulation) replayFile(t testing.TB, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("read the trace: %v", err)
	}
	test, scenario := traceOwner(string(text))
	if _, name, _ := strings.Cut(test, " "); test != "" && name != t.Name() {
		t.Logf("skipped: the trace belongs to %s", test) // the course's grader fails a test that calls Skip
		return
	}
	if test != "" && scenario != s.Scenario {
		t.Logf("skipped: the trace belongs to the scenario %q", scenario)
		return
	}
	out, err := s.Replay(string(text))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	summary := fmt.Sprintf("replay of %d decisions, %d of which no longer apply", out.Decisions, out.Skipped)
	if out.Decisions == 0 { // the trace has only a seed
		summary = fmt.Sprint("replay of seed ", out.Seed)
	}
	switch {
	case out.Err == nil:
		t.Logf("no invariant violated: %s", summary)
	case s.Shrink == nil:
		t.Fatal(strings.TrimSpace(s.failureText(out, summary) + s.saveRun(t, out)))
	default:
		t.Fatal(strings.TrimSpace(s.reportShrunk(t, file, string(text), summary)))
	}
}

// traceOwner returns the test and the scenario to which a trace belongs, from its header.
func traceOwner(text string) (test, scenario string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#") {
			break
		}
		if value, ok := strings.CutPrefix(line, "# test: "); ok {
			test = strings.TrimSpace(value)
		}
		if value, ok := strings.CutPrefix(line, "# scenario: "); ok {
			scenario = strings.TrimSpace(value)
		}
	}
	return test, scenario
}

// runPattern returns the -run pattern for the name of a test.
func runPattern(name string) string {
	return "^" + strings.ReplaceAll(name, "/", "$/^") + "$"
}

// packagePath returns the path of the package under test, as go test needs it. A test runs in the
// directory of its package.
func packagePath() string {
	dir, err := os.Getwd()
	if err != nil {
		return "."
	}
	for root := dir; ; root = filepath.Dir(root) {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			rel, _ := filepath.Rel(root, dir)
			return "./" + filepath.ToSlash(rel)
		}
		if root == filepath.Dir(root) {
			return "."
		}
	}
}

// Another package of the test binary may have defined the same flags.
func init() {
	define := func(name, usage string) {
		if flag.Lookup(name) == nil {
			flag.Uint64(name, 0, usage)
		}
	}
	define("seed", "run this seed only (with -seeds: begin with it)")
	define("seeds", "number of seeds; 0: the test's default")
	flag.String("replay", "", "replay this trace")
}

func flagValue(name string) string { return flag.Lookup(name).Value.String() }

func flagNumber(name string) uint64 {
	n, _ := strconv.ParseUint(flagValue(name), 10, 64) // the flag has parsed it
	return n
}
