// Outcomes, test and stage results, and the report.

package grade

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tinykv/labs/course"
)

// Outcome is how a test ended. Only Passed earns points, unless an earlier stage is at fault.
type Outcome string

// The possible outcomes.
const (
	Passed         Outcome = "passed"          // see the package's invariant 1
	Failed         Outcome = "failed"          // it reported a failure, or ended without the guard's proof
	NotImplemented Outcome = "not implemented" // it called a stub
	TimedOut       Outcome = "timed out"       // it was killed at its limit on time or output
	// The program hangs before the first test, in an init function or a package variable
	// initializer.
	NeverBegan Outcome = "never began"
	Crashed    Outcome = "crashed"   // a panic, a fatal runtime error, a data race, a signal, or excessive memory use
	NotBuilt   Outcome = "not built" // the stage's tests do not compile, or the test is not among them
	NotRun     Outcome = "not run"   // the run was interrupted, or the machine could not run the test
)

// TestResult is the result of a test.
type TestResult struct {
	Stage, Test       string
	Points, MaxPoints int // Points is MaxPoints if the test passed (or passes without Blame.Stage) and is not Withheld
	Outcome           Outcome
	Message           string        // why it did not pass or is Withheld, without stack dumps; otherwise empty
	Unimplemented     []string      // the stubs that it called: "snapshot.Get in kv/engine/badger/snapshot.go"
	Output            string        // the test's output, truncated
	Printed           string        // the part of Output printed by the code under test
	Blame             Blame         // the earlier stage that causes the failure, if any
	Unexplained       bool          // the run ended before the search for that stage did
	Duration          time.Duration // the running time of the test's process
	Delayed           time.Duration // the part of Duration spent waiting for a CPU or the disk
	RealTime, Budget  bool          // see course.Test
	Seeded            bool          // see course.Test
	Withheld          bool          // it met its budget but earns nothing; see StageResult.WithholdBudgets
	Replay            string        // a command that runs only this test
	PlainReplay       string        // the equivalent go test command, if there is one
	Traces            []string      // trace files from failed runs, relative to the tree
	TestReplays       []string      // commands the test itself printed after "replay:", for example with its seed
	Figures           []Figure      // the costs it measured
	Killed            bool          // a signal that the grader didn't send ended its process
}

// StageResult is the result of a stage. If BuildError is set, every test's outcome is NotBuilt; if
// Hang is set, it is NeverBegan.
type StageResult struct {
	Stage         course.Stage
	Hidden        bool // from a hidden pack
	Tests         []TestResult
	Unimplemented []string // the stage's functions that are still stubs
	BuildError    string   // the compiler's messages, with paths relative to the tree
	Hang          string   // why the program hangs before its first test
	Notices       []string // in what way it was tested without some of the student's code
	Fallback      Fallback // how the code was combined for the results that count
}

// Report is the result of a run. Stages and tests are in course order.
type Report struct {
	Stages      []StageResult
	Interrupted bool     // some results are NotRun or Unexplained because the run was stopped
	Notices     []string // for the instructor: student files that were not used, unusual imports
	Duration    time.Duration
	NotGraded   string // why there is no grade, in which case no field above is set
	Refused     bool   // with NotGraded: the submission is at fault, not the machine
}

// ErrSubmission means that a submission is neither a whole workspace nor what make submit writes.
// It gets no grade, because the work may be correct.
var ErrSubmission = errors.New("run make submit in your workspace, and hand in the submission.zip that it writes")

// OtherVersion is the notice for a submission whose starter differs from the grader's.
const OtherVersion = "the submission was made with another version of the course than the grader's, so the " +
	"points may be wrong: grade it with the version that the class uses, or run make update and make submit again"

// NotGraded returns the report for an error that prevented grading.
func NotGraded(err error) *Report {
	return &Report{NotGraded: Printable(Explain(err).Error()), Refused: errors.Is(err, ErrSubmission)}
}

// WithheldBudgets explains TestResult.Withheld.
const WithheldBudgets = "budgets count only while all correctness tests pass"

// WithholdBudgets withholds the points for budget tests unless all other tests have earned theirs.
// Otherwise, code that is fast because it is unsafe would beat correct code.
func (s *StageResult) WithholdBudgets() {
	isIncorrect := func(t TestResult) bool { return !t.Budget && t.Points < t.MaxPoints }
	if !slices.ContainsFunc(s.Tests, isIncorrect) {
		return
	}
	for i := range s.Tests {
		if t := &s.Tests[i]; t.Budget && t.Points > 0 {
			t.Points, t.Withheld = 0, true
			t.Message = cmp.Or(t.Message, WithheldBudgets)
		}
	}
}

func total[T any, N ~int | ~int64](list []T, value func(T) N) (sum N) {
	for _, item := range list {
		sum += value(item)
	}
	return sum
}

// Points returns the total points for the stage's tests.
func (s StageResult) Points() int {
	return total(s.Tests, func(t TestResult) int { return t.Points })
}

// MaxPoints returns the points that the stage's tests can earn.
func (s StageResult) MaxPoints() int {
	return total(s.Tests, func(t TestResult) int { return t.MaxPoints })
}

// Duration returns the total duration of the stage's tests, excluding the build.
func (s StageResult) Duration() time.Duration {
	return total(s.Tests, func(t TestResult) time.Duration { return t.Duration })
}

// PassedTests returns the number of tests that passed.
func (s StageResult) PassedTests() int {
	return len(filter(s.Tests, func(t TestResult) bool { return t.Outcome == Passed }))
}

// IsCutShort reports whether the run ended before all of the stage's tests had a result.
func (s StageResult) IsCutShort() bool {
	return slices.ContainsFunc(s.Tests, func(t TestResult) bool { return t.Outcome == NotRun })
}

// Passed reports whether every test in the stage passed. It is false for a stage with no tests.
func (s StageResult) Passed() bool { return len(s.Tests) > 0 && s.PassedTests() == len(s.Tests) }

// Points returns the sum over all stages.
func (r *Report) Points() int {
	return total(r.Stages, StageResult.Points)
}

// MaxPoints returns the sum over all stages.
func (r *Report) MaxPoints() int {
	return total(r.Stages, StageResult.MaxPoints)
}

// Passed reports whether every test in every stage passed. It is false for a report with no stages.
func (r *Report) Passed() bool {
	return len(r.Stages) > 0 && len(filter(r.Stages, StageResult.Passed)) == len(r.Stages)
}

// Each iterates over the test results in report order.
func (r *Report) Each(yield func(StageResult, TestResult) bool) {
	for _, s := range r.Stages {
		for _, t := range s.Tests {
			if !yield(s, t) {
				return
			}
		}
	}
}

// maxListed is the maximum number of files listed in a notice about ungraded files.
const maxListed = 8

// Notice returns one notice listing the first few files, or none if there are no files.
func Notice(what string, files []string) []string {
	if len(files) == 0 {
		return nil
	}
	text := what + ": " + strings.Join(files[:min(len(files), maxListed)], ", ")
	if len(files) > maxListed {
		text += fmt.Sprintf(" and %d more", len(files)-maxListed)
	}
	return []string{Printable(text)}
}
