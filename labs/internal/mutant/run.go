// Run: tests the reference, then each entry.

package mutant

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
)

// Status is the outcome for an entry.
type Status string

// The statuses.
const (
	Killed   Status = "killed"   // a mutant fails a test
	Survived Status = "survived" // a mutant passes all tests
	Accepted Status = "accepted" // a variant passes all tests
	Rejected Status = "rejected" // a variant fails a test
	Unstable Status = "unstable" // a test passes in some runs and fails in others
	Miscited Status = "miscited" // a mutant is killed, but a failure doesn't cite the rule in Entry.Cites
	Broken   Status = "broken"   // an edit does not apply, or the result does not compile
	NotRun   Status = "not run"  // interrupted, or the machine is at fault
)

// Result is an entry with its status.
type Result struct {
	Entry    Entry
	Status   Status
	Test     string        // the first test that failed
	Outcome  grade.Outcome // the outcome of Test
	Others   []string      // with Options.All: the other tests that failed
	Message  string        // the message from Test, or why the entry is broken or was not run
	Duration time.Duration // time spent building and testing
}

// Good reports whether the status is the desired one: a mutant was killed or has a reason to
// survive, or a variant was accepted.
func (r Result) Good() bool {
	switch r.Status {
	case Killed, Accepted:
		return true
	case Survived:
		return r.Entry.Survives != ""
	}
	return false
}

// Options describe a run.
type Options struct {
	Root    string // the reference's root directory
	Stage   course.Stage
	Entries []Entry // the entries for Stage
	// All runs every test for each entry instead of stopping at the first failure.
	All bool
	// Runs is how often each test is run, unless it is seeded. It must always end in the same way.
	Runs int
	Jobs int // entries tested concurrently; default 2
	// LastKill returns the test that failed for the entry in an earlier run, or "". That test runs
	// first. LastKill may be nil.
	LastKill func(Entry) string
	// Done is called with each result, from multiple goroutines. It may be nil.
	Done func(Result)
}

const defaultJobs = 2

// Run returns the entries' results, in order. It returns an error if the reference fails a test. If
// ctx is cancelled, the remaining entries are NotRun.
func Run(ctx context.Context, opts Options) ([]Result, error) {
	if opts.Jobs <= 0 {
		opts.Jobs = defaultJobs
	}
	results := make([]Result, len(opts.Entries))
	for i, e := range opts.Entries {
		results[i] = Result{Entry: e, Status: NotRun}
	}
	if len(opts.Entries) == 0 {
		return results, nil
	}

	// Apply each entry's edits.
	tree, err := overlay.Read(opts.Root)
	if err != nil {
		return nil, err
	}
	r := &run{Options: opts, changes: make([]overlay.Files, len(opts.Entries)), results: results}
	for i, e := range opts.Entries {
		if r.changes[i], err = overlay.Apply(tree, e.Edits); err != nil {
			r.results[i].Status = Broken
			r.results[i].Message = err.Error()
		}
	}

	// Build the common program, which contains the reference and most entries. An environment
	// variable activates one entry. Check that the program passes when no entry is active.
	if err := r.buildCommon(ctx, tree); err != nil {
		return results, err
	}
	if r.common == nil { // ctx was cancelled during the build
		return results, nil
	}
	defer r.common.Close()
	if err := r.checkReference(ctx); err != nil {
		return results, err
	}
	if ctx.Err() != nil {
		return results, nil
	}

	// Test the entries.
	err = r.each(func(i int) error {
		start := time.Now()
		err := r.entry(ctx, i)
		results[i].Duration = time.Since(start)
		if err == nil && results[i].Status != NotRun && opts.Done != nil {
			opts.Done(results[i])
		}
		return err
	})
	return results, err
}

// run holds the state of Run. Its slices are parallel to Entries.
type run struct {
	Options
	changes  []overlay.Files // the files that an entry edits; nil if its edits don't apply
	results  []Result
	common   *grade.Tests // the reference plus the entries in inCommon; see schemata
	inCommon map[int]bool // by index in Entries
	traceDir string       // see grade.Options
}

// each calls do for every entry, up to Jobs at a time, and returns the first error.
func (r *run) each(do func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(r.Jobs)
	for i := range r.Entries {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// buildCommon builds a single program from the reference and all the entries that fit into it. If
// the build fails, it excludes the entries named in the compiler's messages and retries. Each of
// those is built separately.
func (r *run) buildCommon(ctx context.Context, tree overlay.Files) error {
	excluded := map[int]bool{} // indexes of the entries that broke an earlier build
	for {
		s := newSchemata(tree)
		r.inCommon = map[int]bool{}
		for i, changed := range r.changes {
			if changed == nil || excluded[i] {
				continue
			}
			if fits := s.add(i+1, changed); fits { // s numbers entries from 1
				r.inCommon[i] = true
			}
		}
		options := r.options(s.files())
		options.Env = []string{"GOFLAGS=" + s.allErrors()}
		tests, compilerMessages, err := grade.Build(ctx, options, r.Stage)
		if err != nil {
			return err
		}
		if ctx.Err() != nil { // r.common stays nil, and Run stops
			return nil
		}
		if compilerMessages == "" {
			r.common = tests
			return nil
		}

		found := culprits(compilerMessages)
		if len(found) == 0 {
			return fmt.Errorf("the tests for stage %s do not compile against the reference: %s",
				r.Stage.ID, compilerMessages)
		}
		for number := range found {
			excluded[number-1] = true // s numbers entries from 1
		}
	}
}

// options returns the grader options for the reference with changes overlaid on it.
func (r *run) options(changes overlay.Files) grade.Options {
	return grade.Options{Root: r.Root, TraceDir: r.traceDir, Overlay: func(string) overlay.Files { return changes }}
}

// checkReference runs the stage's tests on the reference.
func (r *run) checkReference(ctx context.Context) error {
	var group errgroup.Group
	group.SetLimit(r.Jobs)
	for _, t := range r.Stage.Tests {
		group.Go(func() error {
			result := r.common.Run(ctx, t)
			if result.Outcome != grade.Passed && ctx.Err() == nil {
				return fmt.Errorf("the reference fails %s in stage %s (%s), so mutants can't be tested",
					t.Name, r.Stage.ID, result.Message)
			}
			return nil
		})
	}
	return group.Wait()
}

// entry tests entry i, using the common program if the entry is part of it and a separate build
// otherwise.
func (r *run) entry(ctx context.Context, i int) error {
	result := &r.results[i]
	if result.Status == Broken || ctx.Err() != nil {
		return nil
	}
	tests := r.common.WithEnv(Selection(i))
	if !r.inCommon[i] {
		own, buildErr, err := grade.Build(ctx, r.options(r.changes[i]), r.Stage)
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		if buildErr != "" {
			result.Status = Broken
			result.Message = "it does not compile: " + buildErr
			return nil
		}
		defer own.Close()
		tests = own
	}
	r.test(ctx, tests, result)
	if result.Status == Killed {
		r.checkCitations(ctx, tests, result)
	}
	return nil
}

var ruleID = regexp.MustCompile(`INV-\w+\.\d+`)

// checkCitations runs the tests in Entry.Cites. Each must fail and cite the rule given there.
func (r *run) checkCitations(ctx context.Context, tests *grade.Tests, result *Result) {
	for _, t := range r.Stage.Tests {
		want, isListed := result.Entry.Cites[t.Name]
		if !isListed {
			continue
		}
		got := tests.Run(ctx, t)
		isRight := got.Outcome != grade.Passed && ruleID.FindString(got.Message) == want
		if !isRight && got.Outcome != grade.NotRun {
			result.Status, result.Test = Miscited, t.Name
			result.Message = fmt.Sprintf("%s must fail and cite %s:\n%s", t.Name, cmp.Or(want, "no rule"), got.Message)
			return
		}
	}
}

// test runs the stage's tests until one fails. If All is set, it runs every test.
func (r *run) test(ctx context.Context, tests *grade.Tests, result *Result) {
	ifAllPass, ifOneFails := Accepted, Rejected
	if result.Entry.Kind == Mutants {
		ifAllPass, ifOneFails = Survived, Killed
	}

	// Choose the test order.
	lastKiller := ""
	if r.LastKill != nil {
		lastKiller = r.LastKill(result.Entry)
	}
	order := slices.Clone(r.Stage.Tests)
	if i := slices.IndexFunc(order, func(t course.Test) bool { return t.Name == lastKiller }); i > 0 {
		order = slices.Concat(order[i:i+1], order[:i], order[i+1:]) // the test that failed last time runs first
	}

	for _, t := range order {
		got := tests.Run(ctx, t)
		if failure, isUnstable := r.repeat(ctx, tests, t, got); isUnstable {
			result.Status, result.Test = Unstable, t.Name
			result.Message = t.Name + " fails in only some runs: " + failure.Message
			return
		}
		switch {
		case got.Outcome == grade.NotRun:
			if ctx.Err() == nil && result.Test == "" {
				result.Message = t.Name + ": " + got.Message
			}
			return
		case got.Outcome == grade.Passed:
			continue
		case result.Test != "": // an earlier test also failed
			result.Others = append(result.Others, t.Name)
		default:
			result.Status = ifOneFails
			result.Test = t.Name
			result.Outcome = got.Outcome
			result.Message = got.Message
			if !r.All {
				return
			}
		}
	}
	if result.Test == "" {
		result.Status = ifAllPass
	}
}

// repeat reruns a test as often as Options.Runs says. If one run passes and another fails, it
// returns the failure.
func (r *run) repeat(ctx context.Context, tests *grade.Tests, t course.Test,
	first grade.TestResult) (failure grade.TestResult, isUnstable bool) {
	for i := 1; i < r.Runs && !t.Seeded && first.Outcome != grade.NotRun; i++ {
		switch next := tests.Run(ctx, t); {
		case next.Outcome == grade.NotRun || (next.Outcome == grade.Passed) == (first.Outcome == grade.Passed):
		case next.Outcome == grade.Passed:
			return first, true
		default:
			return next, true
		}
	}
	return grade.TestResult{}, false
}

// UnusedTests returns the stage's tests that didn't fail for any entry. Either they are redundant
// or a mutant is missing.
func UnusedTests(stage course.Stage, results []Result) []string {
	var unused []string
	for _, t := range stage.Tests {
		hasFailed := slices.ContainsFunc(results, func(r Result) bool {
			return r.Test == t.Name || slices.Contains(r.Others, t.Name)
		})
		if !hasFailed {
			unused = append(unused, t.Name)
		}
	}
	return unused
}
