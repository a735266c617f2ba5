// The one-screen report on a failed run, and the files that hold the rest.

package simkit

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tinykv/internal/tracedir"
)

// The lengths of a report's parts, in lines. The report ends with file names and commands, and the
// course's grader adds a few lines. The whole output is at most 60 lines long.
const (
	bodyLines    = 36 // for the failure, the story, the last events and the state combined
	failureLines = 10
	storyLines   = 14 // for a story that doesn't fit in full
	eventLines   = 6  // the room that the story leaves for the last events
	stateLines   = 6
)

// reporter writes the reports for one test and scenario.
type reporter struct {
	t            testing.TB
	scenarioName string
	rules        map[string]string // see Scenario.Rules
	unit         string            // see Simulator.Unit
}

func (r *reporter) title() string {
	if r.scenarioName == "" {
		return r.t.Name()
	}
	return r.t.Name() + ": " + r.scenarioName
}

// notSafety lists the invariants that a run can violate even if all its results are correct.
var notSafety = []string{"panic", "flood", "rest", "liveness", "converge", "locks", "errors"}

// headline returns the first line of a failure: the scenario's rule for the invariant, if there is
// one. The default rule, under the key "", is about safety, so it is not used for the invariants in
// notSafety.
func (r *reporter) headline(invariant string) string {
	rule := r.rules[invariant]
	if !slices.Contains(notSafety, invariant) {
		rule = cmp.Or(rule, r.rules[""])
	}
	return cmp.Or(rule, "The simulation fails: "+cmp.Or(invariant, "error")+".")
}

// failureText returns the report on a run that violated an invariant.
func (r *reporter) failureText(out Outcome, when string) string {
	if r.scenarioName != "" {
		when += fmt.Sprintf(", in the scenario %q", r.scenarioName)
	}
	failure := strings.TrimSpace(out.Err.Error())
	expected, got := resultsOf(failure)
	head := r.headline(Invariant(out.Err)) + "\n" +
		section("expected:", expected...) +
		section("got:", got...) +
		section("when:", when+"; times are in "+r.unit)

	room := bodyLines - len(expected) - len(got) // the lines left for the other sections
	if len(out.Story) > 0 {
		return head + section("steps:", lastLines(out.Story, room)...)
	}

	// The simulator has no story of its own. Select the lines about the region and the store named
	// in the failure.
	about := subjectOf(failure)
	states := firstLines(about.states(out.State), stateLines)
	room -= len(states)
	story := about.story(out.Causes, out.EventLog, room-eventLines)
	room -= len(story)
	events := about.lastEvents(out.EventLog, room)
	return head + section("steps:", story...) + section("at last:", events...) + section("nodes:", states...)
}

// comparison matches a failure that includes both results. Its groups are the location of the
// failure, the expected result and the actual one.
var comparison = regexp.MustCompile(`^(.*?)expected: (.*?); got: ((?s).*)`)

// resultsOf returns the lines of a failure's expected result, if it states one, and of its actual
// result. On a single line, a long expected result would push the actual one off the screen.
func resultsOf(failure string) (expected, got []string) {
	if m := comparison.FindStringSubmatch(failure); m != nil {
		expected = []string{m[2]}
		failure = m[1] + m[3]
	}
	return expected, firstLines(strings.Split(failure, "\n"), failureLines)
}

// section returns lines under a label, or "" if there are none.
func section(label string, lines ...string) (text string) {
	for _, line := range lines {
		text += fmt.Sprintf("    %-9s %s\n", label, line)
		label = "" // only the first line shows the label
	}
	return text
}

// firstLines returns at most n lines. If it omits any, its last line says so.
func firstLines(lines []string, n int) []string {
	if len(lines) <= n {
		return lines
	}
	kept := slices.Clone(lines[:n-1])
	return append(kept, fmt.Sprintf("(%d more lines are in the trace)", len(lines)-len(kept)))
}

// lastLines returns at most n lines. If it omits any, its first line says so.
func lastLines(lines []string, n int) []string {
	if len(lines) <= n {
		return lines
	}
	omitted := len(lines) - (n - 1)
	note := fmt.Sprintf("(%d earlier steps are in the trace)", omitted)
	return append([]string{note}, lines[omitted:]...)
}

// Found logs a failure's report before shrinking. Shrinking tries new runs, and the code may hang
// or crash in one of them. In that case, the course's grader shows this report.
func Found(t testing.TB, report string) {
	t.Helper()
	t.Log("before shrinking: " + report)
}

// Reported calls run between two markers in the output. run repeats the one run that a randomized
// test reports, so the markers separate its debug output from that of all other runs. The course's
// grader shows only what is between the markers.
func Reported(run func()) {
	// The code under test may have left its last line unfinished.
	fmt.Println("\n=== the reported run begins")
	defer fmt.Println("\n=== the reported run ends")
	run()
}

// ReplayCommand returns the command that reruns one seed of the named test.
func ReplayCommand(name string, seed uint64) string {
	pkg := packagePath()
	if stage, graded := strings.CutPrefix(pkg, "./labs/tests/"); graded {
		test, _, _ := strings.Cut(name, "/")
		return GradedCommand(stage, test, seed)
	}
	// The name "TestSeeds/three" becomes the pattern "^TestSeeds$/^three$".
	pattern := "^" + strings.ReplaceAll(name, "/", "$/^") + "$"
	return fmt.Sprintf("go test %s -count=1 -run '%s' -seed=%d", pkg, pattern, seed)
}

// GradedCommand returns the command that runs one seed of a graded test. This is the course's own
// command, which fills in the rest of the student's code from the reference solution.
func GradedCommand(stage, test string, seed uint64) string {
	return fmt.Sprintf("make project%s RUN=%s SEED=%d", stage, test, seed)
}

// saveRun saves a run's trace, and its picture if it has one. The file names depend only on the
// test, the scenario and the seed. saveRun returns the report lines that name the files.
func (r *reporter) saveRun(out Outcome, canShrink bool) string {
	name := packagePath() + "-" + r.t.Name() + "-" + r.scenarioName
	name = strings.NewReplacer("/", "-", " ", "_", ".", "").Replace(name)
	path := tracedir.Path(fmt.Sprintf("%s-seed%d", strings.Trim(name, "-"), out.Seed))

	lines := r.saveTrace(path+".trace", out)
	if canShrink {
		lines += section("draw it:", "make replay FILE="+path+".trace")
	}
	if len(out.Picture) > 0 {
		lines += saveFile("picture:", path+".html", out.Picture)
	}
	return lines
}

// saveShrunk saves a shrunk run as a trace and as an HTML page. The file names are derived from
// original, the trace file from before shrinking. That file is never replaced: it may have been
// edited, or may show another bug than this run does. saveShrunk returns the report lines that name
// the files.
func (r *reporter) saveShrunk(shrunk Shrunk, original string) string {
	summary := fmt.Sprintf("from %d to %d faults and client calls, in a run of %d decisions",
		shrunk.CausesBefore, len(shrunk.Causes), len(shrunk.Steps))
	headline := r.headline(Invariant(shrunk.Err))
	page := Timeline{
		Title:    r.title(),
		Summary:  "Shrunk " + summary + ".",
		Unit:     r.unit,
		Causes:   shrunk.Causes,
		EventLog: shrunk.EventLog,
		Failure:  strings.TrimSpace(fmt.Sprintf("%s\n%v", headline, shrunk.Err)),
	}
	name := strings.TrimSuffix(filepath.Base(original), ".trace")
	path := tracedir.Path(name + "-shrunk")
	return section("shrunk:", summary) +
		r.saveTrace(path+".trace", shrunk.Outcome) +
		saveFile("page:", path+".html", page.HTML())
}

func (r *reporter) saveTrace(file string, out Outcome) string {
	trace := out.Trace()
	trace.Test = packagePath() + " " + r.t.Name()
	trace.Scenario = r.scenarioName
	return saveFile("trace:", file, []byte(trace.Format()))
}

// saveFile writes a file and returns the report line that names it.
func saveFile(label, file string, content []byte) string {
	err := os.MkdirAll(filepath.Dir(file), 0o755)
	if err == nil {
		err = os.WriteFile(file, content, 0o644)
	}
	if err != nil {
		return section(label, "not saved: "+err.Error())
	}
	return section(label, file)
}

// packagePath returns the path of the package under test, such as "./kv/sim". A test runs in its
// package's directory, so this is the working directory relative to the nearest go.mod.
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
