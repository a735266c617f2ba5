// Running one test on one build.

package grade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
)

// runner holds Run's state.
type runner struct {
	opts    Options
	scratch string                  // a temporary directory
	fail    context.CancelCauseFunc // cancels the run
	code    *combine.Code           // nil unless the reference completes the tree
	stages  []*stageRun

	alone sync.RWMutex // each running test holds it shared; a test that must run alone holds it exclusively

	mu   sync.Mutex // guards calls to opts.Observe and the fields below
	hung bool       // some stage's program hangs before its first test
}

func (r *runner) observe(e Event) {
	if r.opts.Observe == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.opts.Observe(e)
}

// fillRun runs a test and adds its result to the table. An error reports a machine fault.
func (r *runner) fillRun(ctx context.Context, j job) error {
	b := j.builds[j.combination]
	test := j.table.tests[j.test]
	result, isKnown := b.known[resultKey(test.Name, j.attempt)]
	if !isKnown {
		result = r.runTest(ctx, j.stageRun, b, test, j.isFirstRun())
	}
	if result.Outcome == NotRun {
		return errors.New(result.Message)
	}
	// Run checks the binary that counts at the end, but a mix's binary is gone by then.
	if j.reset != "" && result.Outcome == Passed && !b.binary.unchanged() {
		result.Outcome, result.Message = Failed, binaryChanged
	}

	j.mu.Lock()
	j.table.addRun(j.cell, result)
	shown := score(j.table).tests[j.test]
	j.mu.Unlock()
	if j.isFirstRun() {
		mayBeBlamed := r.code != nil && j.table.isSuspicious(result) && !r.opts.Debugging
		costsBudgets := j.IsOptimization() && !shown.Budget && shown.Outcome != Passed
		r.observe(Event{Stage: j.ID, Done: &shown, Open: mayBeBlamed || costsBudgets || shown.Withheld})
	}
	return nil
}

// harmlessDelay is less than any wall-clock limit that a graded test sets. So if a test waited no
// longer than this for a CPU or the disk, the wait can't have caused its failure.
const harmlessDelay = time.Second

// isDoubtful reports whether the machine may have caused a test's result. Such a test is run once
// more, and the second result counts.
func isDoubtful(t course.Test, result TestResult) bool {
	// A delay can't make a seeded test fail, because such a test runs in virtual time.
	mayBeLate := result.Outcome == Failed && result.Delayed > harmlessDelay && !t.Seeded
	// The system may hold up a new binary, for example to scan it for viruses.
	mayBeHeldUp := result.Outcome == NeverBegan
	// The kernel may kill a test because another program has used up the memory.
	return mayBeLate || mayBeHeldUp || result.Killed || result.Outcome == NotRun
}

// runTest is like runOnce but reruns the test if its result is doubtful.
func (r *runner) runTest(ctx context.Context, s *stageRun, b *build, t course.Test, isShown bool) TestResult {
	r.alone.RLock()
	result := r.runOnce(ctx, s, b, t, isShown)
	r.alone.RUnlock()
	if isDoubtful(t, result) && ctx.Err() == nil {
		// Another test may have exhausted a resource that this one needs, so rerun this one alone.
		r.alone.Lock()
		result = r.runOnce(ctx, s, b, t, isShown)
		r.alone.Unlock()
	}
	if b.noteHang(result) && isShown {
		r.mu.Lock()
		r.hung = true
		r.mu.Unlock()
		r.observe(Event{Stage: s.ID, Hangs: result.Message})
	}
	r.identify(&result, s, b, t)
	return result
}

// runOnce runs a test and evaluates it. The outcome is NotRun if ctx is cancelled or the machine is
// at fault. Only a run that is shown to the student is observed and keeps its traces.
func (r *runner) runOnce(ctx context.Context, s *stageRun, b *build, t course.Test, isShown bool) TestResult {
	switch {
	case b.binary == nil:
		return TestResult{Outcome: NotBuilt, Message: "the stage's tests do not compile"}
	case !b.binary.tests[t.Name]:
		return TestResult{Outcome: NotBuilt, Message: fmt.Sprintf("there is no %s in %s", t.Name, s.TestDir)}
	case b.hangs():
		return TestResult{Outcome: NeverBegan, Message: "not run: the program hangs before any test begins"}
	}

	if messages, err := b.binary.create(ctx); messages != "" || err != nil {
		return TestResult{Outcome: NotRun, Message: cmp.Or(err, errors.New(messages)).Error()}
	}

	opts := r.opts
	if isShown {
		r.observe(Event{Stage: s.ID, Started: t.Name})
	} else {
		opts.TraceDir = ""
	}
	exec := execute(ctx, b.binary, t, r.startTimeout(), opts)
	if len(b.changes) > 0 {
		exec.rewrite(func(text string) string { return useMakeCommand(text, s.Stage) })
	}
	place := b.binary.place
	if earlier, ok := t.Repeated(course.Stages()); ok {
		// This test's messages come from the earlier stage's test files.
		place.testDir = earlier.TestDir
		place.files = nil
		place.logs = nil
	}
	v := evaluate(exec, place)
	machineMayBeAtFault := v.outcome != Passed && v.outcome != NotImplemented && v.outcome != NotRun
	if machineMayBeAtFault {
		if err := testFault(exec, b.binary); err != nil {
			v = evaluation{outcome: NotRun, message: err.Error()}
		}
	}
	if exec.began {
		b.noteBeginning()
	}
	exec.output = place.withoutIdleGoroutines(exec.output)
	stoppedByGrader := exec.Cancelled || exec.TimedOut || exec.Memory > 0 || exec.Processes > 0
	return TestResult{
		Outcome: v.outcome, Message: Printable(v.message), Unimplemented: v.stubs,
		Output: Printable(exec.output), Duration: exec.Duration, Delayed: exec.Delayed, TestReplays: exec.replays,
		Traces: exec.traces, Figures: parseFigures(Printable(exec.output)), Printed: Printable(printsIn(exec.output)),
		Killed: exec.Signal != "" && !stoppedByGrader,
	}
}

// startTimeout returns the time within which the next test must begin.
func (r *runner) startTimeout() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hung {
		return min(retryStartTimeout, r.opts.StartTimeout)
	}
	return r.opts.StartTimeout
}

// hangs reports whether the program hangs before its first test.
func (b *build) hangs() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hang != ""
}

// noteBeginning records that a test has begun, so the program doesn't always hang.
func (b *build) noteBeginning() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.began, b.hang = true, ""
}

// noteHang reports whether a test's final result is the first to show that the program hangs before
// its first test, and records that.
func (b *build) noteHang(result TestResult) (isNew bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if isNew = result.Outcome == NeverBegan && !b.began && b.hang == ""; isNew {
		b.hang = result.Message
	}
	return isNew
}

// goTestSeed matches a go test command that replays a seed. It captures the package, the test and
// the seed. For example:
//
//	go test ./labs/tests/2aa -count=1 -run '^NAME$' -seed=7
var goTestSeed = regexp.MustCompile(`go test (\./\S+) (?:-\S+ )*-run '\^?(\w+)[^']*' -seed=(\d+)`)

// useMakeCommand replaces goTestSeed commands for the stage's tests with make commands, because go
// test does not use the overlay.
func useMakeCommand(text string, s course.Stage) string {
	return goTestSeed.ReplaceAllStringFunc(text, func(command string) string {
		m := goTestSeed.FindStringSubmatch(command)
		pkg, test := m[1], m[2]
		seed := m[3]
		if pkg != "./"+s.TestDir {
			return command
		}
		return s.Command(test) + " SEED=" + seed
	})
}

// identify fills in the fields of a result that say which test it is and how to replay it.
func (r *runner) identify(result *TestResult, s *stageRun, b *build, t course.Test) {
	result.Stage, result.Test = s.ID, t.Name
	result.RealTime, result.Seeded = t.RealTime, t.Seeded
	result.Replay = r.opts.Replay(s.ID, t.Name)
	// Plain go test sees only the tree. It can't replay a test that needs an overlay, is hidden, or
	// is generated by the grader.
	plainGoTestWorks := len(b.changes) == 0 && !r.opts.Hidden(s.ID) && t.Repeats == ""
	if plainGoTestWorks {
		race := ""
		if r.opts.Race {
			race = "-race "
		}
		result.PlainReplay = fmt.Sprintf("go test -trimpath %s-count=1 -run '^%s$' ./%s", race, t.Name, s.TestDir)
		result.PlainReplay = strings.Join(append([]string{result.PlainReplay}, r.opts.Args...), " ")
	}
}

const binaryChanged = "the test binary was changed while it was being graded"
