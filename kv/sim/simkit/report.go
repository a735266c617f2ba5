// The report about a failed run, which fits one screen, and the files that have the rest.

package simkit

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The lengths of the parts of a report, in lines. With the files and commands below them, and with
// what the course's grader adds, the output has at most 60.
const (
	bodyLines    = 36 // for the failure, the story, the last events and the state together
	failureLines = 10
	storyLines   = 14 // for a story that doesn't fit whole
	eventLines   = 6  // at least
	stateLines   = 6
)

// reporter writes the reports of one test and scenario.
type reporter struct {
	t            testing.TB
	scenarioName string
	rules        map[string]string // see Scenario
	unit         string            // see Simulator
}

func (r *reporter) title() string {
	if r.scenarioName == "" {
		return r.t.Name()
	}
	return r.t.Name() + ": " + r.scenarioName
}

// notSafety lists the invariants that a run can break although all its results are right.
var notSafety = []string{"panic", "flood", "rest", "liveness", "converge", "locks", "errors"}

// headline returns the first line of a failure. It names a rule only if that rule is broken.
func (r *reporter) headline(invariant string) string {
	rule := r.rules[invariant]
	if !slices.Contains(notSafety, invariant) {
		rule = cmp.Or(rule, r.rules[""])
	}
	return cmp.Or(rule, "The simulation fails: "+cmp.Or(invariant, "error")+".")
}

// failureText returns the report about a run that has broken an invariant.
func (r *reporter) failureText(out Outcome, when string) string {
	if r.scenarioName != "" {
		when += fmt.Sprintf(", in the scenario %q", r.scenarioName)
	}
	failure := strings.TrimSpace(out.Err.Error())
	got := firstLines(strings.Split(failure, "\n"), failureLines)
	head := r.headline(Invariant(out.Err)) + "\n" +
		section("got:", got...) +
		section("when:", when+"; times are in "+r.unit)

	room := bodyLines - len(got)
	if len(out.Story) > 0 {
		return head + section("story:", lastLines(out.Story, room)...)
	}
	about := subjectOf(failure)
	states := firstLines(about.states(out.State), stateLines)
	room -= len(states)
	story := about.story(out.Causes, out.EventLog, room-eventLines)
	room -= len(story)
	events := about.lastEvents(out.EventLog, room)
	return head + section("story:", story...) + section("at last:", events...) + section("nodes:", states...)
}

// section returns lines under a label, or "" if there are none.
func section(label string, lines ...string) (text string) {
	for _, line := range lines {
		text += fmt.Sprintf("    %-9s %s\n", label, line)
		label = ""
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

// ReplayCommand returns the command that runs a seed of the test with this name again.
func ReplayCommand(name string, seed uint64) string {
	pkg := packagePath()
	if stage, graded := strings.CutPrefix(pkg, "./labs/tests/"); graded {
		test, _, _ := strings.Cut(name, "/")
		return GradedCommand(stage, test, seed)
	}
	pattern := "^" + strings.ReplaceAll(name, "/", "$/^") + "$"
	return fmt.Sprintf("go test %s -count=1 -run '%s' -seed=%d", pkg, pattern, seed)
}

// GradedCommand returns the command that runs one seed of a graded test. It is the course's own
// command, which completes the learner's code with the reference.
func GradedCommand(stage, test string, seed uint64) string {
	return fmt.Sprintf("make project%s RUN=%s SEED=%d", stage, test, seed)
}

// saveRun saves the files of a run, whose names depend only on the test and the seed. It returns
// the lines of the report that name them.
func (r *reporter) saveRun(out Outcome, canShrink bool) string {
	name := packagePath() + "-" + r.t.Name() + "-" + r.scenarioName
	name = strings.NewReplacer("/", "-", " ", "_", ".", "").Replace(name)
	path := filepath.Join(traceDir(), fmt.Sprintf("%s-seed%d", strings.Trim(name, "-"), out.Seed))

	lines := r.saveTrace(path+".trace", out)
	if canShrink {
		lines += section("draw it:", "make replay FILE="+path+".trace")
	}
	if len(out.Picture) > 0 {
		lines += saveFile("picture:", path+".html", out.Picture)
	}
	return lines
}

// saveShrunk saves a shrunk run as a trace and as a page, whose names are derived from the file of
// the original trace. It returns the lines of the report that name them.
func (r *reporter) saveShrunk(shrunk Shrunk, original string) string {
	summary := fmt.Sprintf("from %d to %d faults and client calls, in a run of %d decisions",
		shrunk.CausesBefore, len(shrunk.Causes), len(shrunk.Steps))
	page := Timeline{
		Title:    r.title(),
		Summary:  "Shrunk " + summary + ".",
		Unit:     r.unit,
		Causes:   shrunk.Causes,
		EventLog: shrunk.EventLog,
		Failure:  strings.TrimSpace(fmt.Sprintf("%s\n%v", r.headline(Invariant(shrunk.Err)), shrunk.Err)),
	}
	name := strings.TrimSuffix(filepath.Base(original), ".trace")
	path := filepath.Join(traceDir(), strings.TrimSuffix(name, "-shrunk")+"-shrunk")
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

// saveFile writes a file, and returns the line of the report that names it.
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

func traceDir() string { return filepath.Join(os.TempDir(), "tinykv-traces") }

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
