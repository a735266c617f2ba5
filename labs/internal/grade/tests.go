// Tests: one stage's tests, compiled once and run many times. The labs soak command uses this type
// to run a test with many seeds.

package grade

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"

	"tinykv/labs/course"
)

// Tests are a stage's compiled tests. Run may be called from multiple goroutines.
type Tests struct {
	Notices []string // in what way they were built without some of the student's code

	runner *runner
	stage  *stageRun
	counts combination // the first one that compiles
}

// Build compiles a stage's tests using the tree, overlay and limits in opts. If they don't compile,
// buildErr holds the compiler's messages; err reports a failure of the grader itself. The caller
// must close the result.
func Build(ctx context.Context, opts Options, stage course.Stage) (t *Tests, buildErr string, err error) {
	opts.Only = nil
	r, err := newRunner(opts)
	if err != nil {
		return nil, "", err
	}
	t = &Tests{runner: r, stage: r.newStage(stage)}
	t.stage.table.tests = nil // without tests, the best combination is the first that compiles
	v, err := r.settle(ctx, t.stage)
	t.counts = combination{fallback: v.fallback}
	if b := t.stage.buildOf(t.counts); err != nil || b.binary == nil {
		t.Close()
		return nil, b.buildErr, err
	}
	t.Notices = t.stage.notices(v)
	return t, "", nil
}

// settle fills in the whole table of a single stage.
func (r *runner) settle(ctx context.Context, s *stageRun) (verdict, error) {
	ctx, r.fail = context.WithCancelCause(ctx)
	defer r.fail(nil)
	r.complete(ctx, s, always)
	return score(s.table), cmp.Or(faultIn(ctx), ctx.Err())
}

// with returns a new runner for the tests, which passes them more arguments.
func (t *Tests) with(args []string) *runner {
	r := &runner{opts: t.runner.opts, scratch: t.runner.scratch, code: t.runner.code}
	r.opts.Args = slices.Concat(r.opts.Args, args)
	return r
}

// Run runs a test in its own process with the given arguments. The result has no points. Its
// outcome is NotRun if ctx is cancelled or the machine is at fault.
func (t *Tests) Run(ctx context.Context, test course.Test, args ...string) TestResult {
	const isShown = true
	return t.with(args).runTest(ctx, t.stage, t.stage.buildOf(t.counts), test, isShown)
}

// Blame looks for another stage that makes a test fail with the given arguments. It requires
// Options.Reference and must not be called concurrently.
func (t *Tests) Blame(ctx context.Context, test course.Test, args ...string) Blame {
	r := t.with(args)
	s := r.newStage(t.stage.Stage)
	s.table.tests = []course.Test{test}
	s.builds, s.table.builds = maps.Clone(t.stage.builds), maps.Clone(t.stage.table.builds)
	v, err := r.settle(ctx, s)
	if err != nil {
		return Blame{}
	}
	return v.tests[0].Blame
}

// WithEnv returns the same tests with extra environment variables for their processes. Close either
// t or the result, but not both, because they share the binary.
func (t *Tests) WithEnv(variables ...string) *Tests {
	with := &Tests{Notices: t.Notices, stage: t.stage, counts: t.counts, runner: t.with(nil)}
	with.runner.opts.Env = append(slices.Clone(t.runner.opts.Env), variables...)
	return with
}

// Close removes the binary.
func (t *Tests) Close() { os.RemoveAll(t.runner.scratch) }
