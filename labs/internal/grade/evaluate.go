// A test's outcome and message, derived from its process's output and how it exited. Nothing here
// has side effects.

package grade

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/sandbox"
)

// execution describes a test process that has exited.
type execution struct {
	sandbox.Result
	transcript          // the parsed output
	output     string   // the output as text, truncated
	traces     []string // names of the trace files for failed runs

	limit        time.Duration
	startTimeout time.Duration // the time within which the test must begin
	memoryMax    int64         // the memory limit in bytes
}

// evaluation is the result of evaluate.
type evaluation struct {
	outcome Outcome
	message string
	stubs   []string // with NotImplemented: the stubs that the test called
}

// evaluate returns the outcome of a test and a message that explains it. Several explanations may
// fit, so it checks the most certain ones first.
func evaluate(e execution, p place) evaluation {
	if e.Cancelled {
		return evaluation{outcome: NotRun, message: "interrupted"}
	}
	if e.Err != nil {
		return evaluation{outcome: Failed, message: "the test's process could not be started: " + e.Err.Error()}
	}
	if passed(e) {
		return evaluation{outcome: Passed}
	}
	if stubs := findStubs(e.output, p); len(stubs) > 0 {
		message := "not implemented: " + strings.Join(stubs, ", ")
		return evaluation{outcome: NotImplemented, message: message, stubs: stubs}
	}
	if report, ok := strings.CutPrefix(e.lastMessage(), beforeShrinking); ok {
		return evaluation{outcome: Failed, message: report + "\nThis failure was not shrunk: the code hangs or " +
			"crashes in a shorter run." + whereItEnded(e, p)}
	}
	switch {
	case e.Memory > 0:
		message := fmt.Sprintf("killed because it used %d MiB of memory; the limit is %d MiB",
			e.Memory>>20, e.memoryMax>>20)
		// The runtime can't show the stack of a goroutine that is in the middle of a long copy.
		if where := p.whereItWas(e); strings.HasPrefix(where, wasIn) {
			message += where
		}
		return evaluation{outcome: Crashed, message: message}
	case e.Processes > 0:
		return evaluation{
			outcome: Crashed,
			message: fmt.Sprintf("killed because it had started %d processes", e.Processes),
		}
	case e.Busy:
		return evaluation{outcome: NotRun, message: starvedMessage(e, p)}
	case e.Excess != "" && e.began:
		message := "it printed more than " + e.Excess + ", so it was stopped: look for an endless loop, or print less"
		return evaluation{outcome: TimedOut, message: message + p.whereItWas(e)}
	case e.TimedOut && !e.began:
		return evaluation{outcome: NeverBegan, message: neverBeganMessage(e, p)}
	case e.TimedOut:
		return evaluation{outcome: TimedOut, message: timeoutMessage(e, p)}
	}
	if message, ok := crashMessage(e, p); ok {
		return evaluation{outcome: Crashed, message: message}
	}
	return evaluation{outcome: Failed, message: failureMessage(e, p)}
}

// beforeShrinking is the prefix of the message a test uses to save a failure; see simkit.Found.
const beforeShrinking = "before shrinking: "

// lastMessage returns what the test logged last, such as the argument to t.Skip, or "".
func (e execution) lastMessage() string {
	if len(e.blocks) == 0 {
		return ""
	}
	return e.blocks[len(e.blocks)-1].text
}

// whereItEnded returns a suffix giving the position where a process crashed or was stopped.
func whereItEnded(e execution, p place) string {
	if e.TimedOut {
		return p.whereItWas(e)
	}
	_, stacks, _ := strings.Cut(e.output, "\ngoroutine ")
	return p.wasAt(stacks)
}

// passed reports whether the test has earned its points. See package invariant 1.
func passed(e execution) bool {
	guardAgrees := e.completed && e.proved && e.proofCode == 0
	withinLimits := !e.TimedOut && e.Memory == 0 && e.Processes == 0
	onlyPassed := e.passes == 1 && e.fails == 0 && e.skips == 0
	return guardAgrees && withinLimits && onlyPassed && e.Exit == 0
}

var (
	panicLine = regexp.MustCompile(`(?m)^(panic|fatal error): (.*)$`)
	raceLine  = regexp.MustCompile(`(?m)^WARNING: DATA RACE$`)
	recovered = regexp.MustCompile(` \[recovered[^\]]*\]$`) // package testing recovers and then panics again
	// traceFile matches a position in a stack trace, such as "    raft/log.go:12". Its groups are
	// the file and the line.
	traceFile   = regexp.MustCompile(`(?m)^\s+(\S+\.go):(\d+)`)
	outOfMemory = "runtime: out of memory"
	quitHeader  = "SIGQUIT: quit" // precedes the stack traces that the sandbox asks for
)

// fromOutline separates the function from the stage in the description of an outline's stub.
const fromOutline = " from the outline of "

// findStubs returns the stubs whose panics are in the output, in order of appearance.
func findStubs(output string, p place) []string {
	var stubs []string
	for _, m := range course.StubPanic.FindAllStringSubmatch(output, -1) {
		panicText := m[0]
		stage, function := m[1], m[2]
		stub := p.stubs[panicText]
		// A stub not listed in Stage.Functions comes from the stage's outline, a hint that adds
		// stubs for the solution's helper functions to the student's files.
		if _, known := course.ByID(stage); known && stub == "" {
			stub = function + fromOutline + stage
		}
		if stub != "" && !slices.Contains(stubs, stub) {
			stubs = append(stubs, stub)
		}
	}
	return stubs
}

// firstFrame returns the first position in a stack trace that is in the module and not in a test
// file. If there is none, it returns the first position in one of the module's test files.
func (p place) firstFrame(trace string) (file, line string) {
	for _, m := range traceFile.FindAllStringSubmatch(trace, -1) {
		name, ours := strings.CutPrefix(m[1], p.module+"/")
		if !ours || p.module == "" {
			continue
		}
		if !strings.HasSuffix(name, "_test.go") {
			return name, m[2]
		}
		if file == "" {
			file, line = name, m[2]
		}
	}
	return file, line
}

// maxCallers is enough to get from a provided helper to the student's function that calls it.
const maxCallers = 3

// at formats the result of firstFrame as a message suffix. The suffix also lists, without
// duplicates, the nearest callers in the files the student writes in this stage. One position in
// these files would not be enough, because they also contain given functions.
func (p place) at(trace string) string {
	file, line := p.firstFrame(trace)
	if file == "" {
		return ""
	}
	positions := []string{file + ":" + line}
	_, callers, _ := strings.Cut(trace, positions[0])
	callers, _, _ = strings.Cut(callers, "\n\n") // where the next goroutine begins
	for _, m := range traceFile.FindAllStringSubmatch(callers, -1) {
		caller := strings.TrimPrefix(m[1], p.module+"/")
		if position := caller + ":" + m[2]; p.own[caller] && !slices.Contains(positions, position) {
			positions = append(positions, position)
		}
	}
	return "\nat " + strings.Join(positions[:min(len(positions), 1+maxCallers)], "\ncalled from ")
}

// wasAt is like place.at, but for a process that was stopped.
func (p place) wasAt(trace string) string {
	return strings.Replace(p.at(trace), "\nat", "\nit was at", 1)
}

// timeoutMessage says that the test was stopped at its time limit, and where it was at that point.
func timeoutMessage(e execution, p place) string {
	message := fmt.Sprintf("still running after %v, so it was stopped", e.limit)
	if e.Used < e.limit/2 { // the process slept most of the time
		message = fmt.Sprintf("still waiting after %v, so it was stopped", e.limit)
	}
	return message + p.whereItWas(e)
}

// starvedMessage says that the test was stopped before it had used up its time limit.
func starvedMessage(e execution, p place) string {
	what := fmt.Sprintf("%s was stopped after %v, mostly spent waiting for a CPU or the disk",
		e.test, e.Duration.Round(time.Second))
	return what + p.whereItWas(e) +
		"\nThe machine is too busy: close other programs and try again. If it is idle, look for a loop that " +
		"syncs files."
}

func neverBeganMessage(e execution, p place) string {
	message := fmt.Sprintf("the program hangs before any test begins: none had begun after %v", e.startTimeout)
	if _, dump, found := strings.Cut(e.output, quitHeader); found {
		message += p.wasAt(dump)
	}
	return message + "\nlook for an init function or a package variable initializer that loops or blocks"
}

// crashMessage explains a crash based on what the runtime printed. It returns false if the process
// did not crash.
func crashMessage(e execution, p place) (string, bool) {
	if m := raceLine.FindStringIndex(e.output); m != nil {
		raceReport := e.output[m[1]:]
		return "data race: two goroutines access the same memory, and one of them writes" + p.at(raceReport), true
	}
	if e.proved {
		return "", false // the tests ran to completion, so the program only printed text that looks like a crash
	}
	if strings.Contains(e.output, outOfMemory) {
		return "out of memory", true
	}
	// A log line may also begin with "panic:". After a real panic, the runtime prints a stack
	// trace.
	for _, m := range panicLine.FindAllStringSubmatchIndex(e.output, -1) {
		line, rest := e.output[m[0]:m[1]], e.output[m[1]:]
		if strings.Contains(rest, "\ngoroutine ") || strings.Contains(rest, "\nruntime stack:") {
			return recovered.ReplaceAllString(line, "") + p.at(rest) + stepsBeforePanic(e), true
		}
	}
	if e.Signal != "" {
		return "the process was killed by a signal: " + e.Signal, true
	}
	return "", false
}

// stepsBeforePanic returns a suffix for a crash message. A test that generates its steps from a
// seed logs them, along with its replay command, just before it propagates a panic. The suffix is
// that log message, if any.
func stepsBeforePanic(e execution) string {
	if last := e.lastMessage(); replayLine.MatchString(last) && strings.Contains(last, "\n") {
		return "\n" + last
	}
	return ""
}

// failureMessage returns the reason the test gave, or how its process exited.
func failureMessage(e execution, p place) string {
	// In these cases, the test didn't report a failure.
	switch {
	case e.fails == 0 && e.skips > 0:
		return strings.TrimSuffix("it was skipped, and a skipped test earns nothing: "+e.lastMessage(), ": ")
	case e.fails == 0 && !e.proved && e.passes > 0:
		return fmt.Sprintf(
			"the process printed that the test passed, but exited (status %d) before the test finished",
			e.Exit)
	case e.fails == 0 && !e.proved:
		return fmt.Sprintf("the process exited (status %d) in the middle of the test: does the code call os.Exit or "+
			"log.Fatal?", e.Exit)
	case e.fails == 0 && (e.passes != 1 || e.proofCode == 0):
		return "the test did not report a result of its own"
	}

	reason, others := pickReason(e, p)
	if reason == nil {
		return "it failed without giving a reason"
	}
	message := reason.text
	if sub, ok := strings.CutPrefix(reason.test, e.test+"/"); ok {
		message = sub + ": " + message
	}
	// The output names a file without its directory. The directory is known only for the stage's
	// test files and the files in Stage.SuiteDir. A message from anywhere else is reported without
	// a position.
	if isTestFile(fileOf(*reason)) {
		message += "\nat " + path.Join(p.testDir, reason.at)
	} else if file, inSuite := p.suite[fileOf(*reason)]; inSuite {
		message += "\nat " + path.Join(path.Dir(file), reason.at)
	}
	if others > 0 {
		message += fmt.Sprintf("\n(and %d more that failed)", others)
	}
	return message
}

// pickReason returns the first message from a failed test or subtest that is not a log line, and
// counts the other failed subtests. Messages from the stage's test files take priority over those
// from shared helpers.
func pickReason(e execution, p place) (reason *block, others int) {
	// A failed subtest makes its parents fail too, so only the innermost subtests count.
	subtests := 0
	for _, name := range e.failed {
		if name != e.test && !hasFailedChild(e.failed, name) {
			subtests++
		}
	}

	ofFailed := func(b block) bool { return slices.Contains(e.failed, b.test) && p.mayBeReason(b) }
	bestFirst := []func(block) bool{
		func(b block) bool { return ofFailed(b) && p.files[fileOf(b)] },
		ofFailed,
		p.mayBeReason,
		func(b block) bool { return true },
	}
	for _, accept := range bestFirst {
		if i := slices.IndexFunc(e.blocks, accept); i >= 0 {
			return &e.blocks[i], max(subtests-1, 0)
		}
	}
	return nil, 0
}

// mayBeReason reports whether a message can explain a failure: it doesn't come from t.Log and isn't
// just a replay command.
func (p place) mayBeReason(b block) bool {
	onlyReplay := replayLine.MatchString(b.text) && !strings.Contains(b.text, "\n")
	return !p.logs[b.at] && !onlyReplay && !strings.HasPrefix(b.text, beforeShrinking)
}

// fileOf returns the file in which t.Error or the helper was called.
func fileOf(b block) string {
	file, _, _ := strings.Cut(b.at, ":")
	return file
}

func hasFailedChild(failed []string, name string) bool {
	return slices.ContainsFunc(failed, func(other string) bool { return strings.HasPrefix(other, name+"/") })
}
