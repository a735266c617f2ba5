// The driver: it fills in the cells that nextCells asks for, and reports what score says.

package grade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/sandbox"
)

// Run grades a tree. If ctx is cancelled, it returns the report with the remaining tests marked
// NotRun. An error means that there is no grade because the machine is missing something, such as
// the go command or disk space. The error says what to do.
func Run(ctx context.Context, opts Options) (*Report, error) {
	start := time.Now()
	r, err := newRunner(opts)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(r.scratch)
	ctx, r.fail = context.WithCancelCause(ctx)
	defer r.fail(nil)

	// One stage is built at a time. The go command uses all CPUs, and two linkers would need too
	// much memory on a small machine.
	for _, stage := range opts.Stages {
		if s := r.newStage(stage); len(s.table.tests) > 0 || opts.Only == nil {
			r.stages = append(r.stages, s)
			r.observe(Event{Stage: s.ID, Building: true})
			if r.fill(ctx, jobsFor(s, nextCells(s.table))); ctx.Err() == nil {
				r.observe(Event{Stage: s.ID, Built: true, Err: s.builds[combination{}].buildErr})
			}
		}
	}
	// A hidden test must not be able to leak anything to a visible test, whose output the student
	// sees. Hidden tests therefore run after all visible tests have finished.
	hidden := filter(r.stages, func(s *stageRun) bool { return r.opts.Hidden(s.ID) })
	visible := filter(r.stages, func(s *stageRun) bool { return !r.opts.Hidden(s.ID) })
	r.grade(ctx, visible, len(hidden) > 0)
	r.grade(ctx, hidden, false)
	if err := faultIn(ctx); err != nil {
		return nil, err
	}
	for _, s := range r.stages {
		if err := s.saveResults(); err != nil {
			return nil, err
		}
	}

	report := r.report()
	report.Duration = time.Since(start)
	return report, nil
}

// newRunner returns a runner, whose scratch directory the caller must remove.
func newRunner(opts Options) (r *runner, err error) {
	r = &runner{opts: opts.withDefaults(), code: opts.Code}
	if r.opts.Root, err = filepath.Abs(opts.Root); err != nil {
		return nil, fmt.Errorf("find the tree to grade: %w", err)
	}
	if r.code == nil && opts.Reference != nil {
		if r.code, err = combine.Collect(r.opts.Root, opts.Reference, opts.Table); err != nil {
			return nil, err
		}
	}
	if r.scratch, err = os.MkdirTemp("", "labs-grade-"); err != nil {
		return nil, Explain(err)
	}
	return r, nil
}

// machineFault is the cause with which a run is cancelled if the machine can't continue.
type machineFault struct{ error }

// faultIn returns the machine fault that has cancelled a run, or nil.
func faultIn(ctx context.Context) error {
	fault, _ := errors.AsType[machineFault](context.Cause(ctx))
	return fault.error
}

// grade fills in the tables of some stages that have been built. If other stages wait, the search
// for causes gets only half of the remaining time.
func (r *runner) grade(ctx context.Context, stages []*stageRun, othersWait bool) {
	// An infinite loop makes every test use up its time limit. So a stage stops at its first
	// timeout, and the time goes to what is likely to earn the most points.
	r.fill(ctx, r.untested(stages))
	if !r.opts.Debugging {
		search := ctx
		if deadline, ok := ctx.Deadline(); ok && othersWait {
			var cancel context.CancelFunc
			search, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
			defer cancel()
		}
		for _, isDue := range []func(*stageRun, []cell) bool{
			func(s *stageRun, _ []cell) bool { return len(s.table.timeouts) == 0 },
			func(_ *stageRun, next []cell) bool { return !next[0].isFirstRun() },
			always,
		} {
			for _, s := range stages {
				r.complete(search, s, isDue)
			}
		}
	}
	for ctx.Err() == nil && len(r.untested(stages)) > 0 {
		r.fill(ctx, r.untested(stages))
	}
}

// untested returns the jobs for the tests that have no result yet, with opts.First in front.
func (r *runner) untested(stages []*stageRun) []job {
	var first, rest []job
	for _, s := range stages {
		for i, result := range score(s.table).tests {
			switch j := (job{s, cell{test: i}}); {
			case result.Outcome != "":
			case r.opts.First(s.ID, s.table.tests[i].Name):
				first = append(first, j)
			default:
				rest = append(rest, j)
			}
		}
	}
	return append(first, rest...)
}

// complete fills in a stage's table until its grade is final, or the next cells aren't due.
func (r *runner) complete(ctx context.Context, s *stageRun, isDue func(*stageRun, []cell) bool) {
	defer s.removeMixes()
	for ctx.Err() == nil {
		r.describe(s)
		next := nextCells(s.table)
		if len(next) == 0 || !isDue(s, next) {
			return
		}
		if !next[0].isFirstRun() {
			r.observe(Event{Stage: s.ID, Blaming: true})
		}
		r.fill(ctx, jobsFor(s, next))
	}
}

func always(*stageRun, []cell) bool { return true }

// job is a cell in a stage's table.
type job struct {
	*stageRun
	cell
}

func jobsFor(s *stageRun, cells []cell) (jobs []job) {
	for _, at := range cells {
		jobs = append(jobs, job{s, at})
	}
	return jobs
}

// fill does some jobs, opts.Jobs at a time. It skips the remaining tests of a combination after its
// first timeout. A cell stays empty if ctx is cancelled or the machine is at fault.
func (r *runner) fill(ctx context.Context, jobs []job) {
	hadTimedOut := map[job]bool{}
	for _, j := range jobs {
		hadTimedOut[j] = j.hasTimedOut()
	}
	var group errgroup.Group
	group.SetLimit(r.opts.Jobs)
	for _, j := range jobs {
		group.Go(func() (err error) {
			switch {
			case ctx.Err() != nil, j.hasTimedOut() && !hadTimedOut[j]:
			case j.test == theBuild:
				err = r.fillBuild(ctx, j.stageRun, j.combination)
			default:
				err = r.fillRun(ctx, j)
			}
			if err != nil && ctx.Err() == nil { // an interrupted job proves nothing
				r.fail(machineFault{err})
			}
			return nil
		})
	}
	_ = group.Wait() // errors go to r.fail, which also stops the other stages
}

// report returns the results in course order.
func (r *runner) report() *Report {
	report := &Report{}
	if r.opts.Untrusted && !sandbox.CanConfine() {
		report.Notices = append(report.Notices,
			"this system can't confine tests (that requires Linux 5.19 with Landlock): the student's code could read "+
				"and write your files, including hidden tests")
	}
	for _, s := range r.stages {
		result := r.resultOf(s)
		report.Stages = append(report.Stages, result)
		report.Notices = append(report.Notices, result.Notices...)
		if result.IsCutShort() {
			report.Interrupted = true
		}
		if slices.ContainsFunc(result.Tests, func(t TestResult) bool { return t.Unexplained }) && !r.opts.Debugging {
			report.Interrupted = true
			report.Notices = append(report.Notices,
				fmt.Sprintf("there was no time to check whether another stage caused the failures in %s", s.ID))
		}
	}
	report.Notices = append(report.Notices, sandbox.Notices()...)
	return report
}

// resultOf returns a stage's result.
func (r *runner) resultOf(s *stageRun) StageResult {
	r.describe(s)
	v := score(s.table)
	b := s.buildOf(combination{fallback: v.fallback})
	if b.binary != nil && !b.binary.unchanged() { // the code under test may have replaced it
		s.table.tampered = true
		v = score(s.table)
	}
	for i := range v.tests {
		t := &v.tests[i]
		if t.Outcome == "" {
			t.Outcome, t.Message = NotRun, "the run was interrupted before this test's result was known"
		}
		r.identify(t, s, b, s.table.tests[i])
	}
	return StageResult{
		Stage: s.Stage, Hidden: r.opts.Hidden(s.ID), Tests: v.tests, Unimplemented: s.table.stubs,
		BuildError: b.buildErr, Hang: b.hang, Fallback: v.fallback, Notices: s.notices(v),
	}
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(element T) bool { return !keep(element) })
}
