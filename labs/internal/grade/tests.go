// Tests: one stage's tests, compiled once and run many times. The labs soak command uses this type
// to run a test with many seeds.

package grade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"tinykv/labs/course"
)

// Tests are a stage's compiled tests. Run may be called from multiple goroutines.
type Tests struct {
	Note string // a notice about how they were built, or ""

	dir    string // a temporary directory holding the binary
	runner runner
	stage  *stageRun
}

// Build compiles a stage's tests using the tree, overlay and limits in opts. If they don't compile,
// buildErr holds the compiler's messages; err reports a failure of the grader itself. The caller
// must close the result.
func Build(ctx context.Context, opts Options, stage course.Stage) (t *Tests, buildErr string, err error) {
	opts = opts.withDefaults()
	if opts.Root, err = filepath.Abs(opts.Root); err != nil {
		return nil, "", fmt.Errorf("find the tree to test: %w", err)
	}
	dir, err := os.MkdirTemp("", "labs-grade-")
	if err != nil {
		return nil, "", err
	}
	t = &Tests{dir: dir, runner: runner{opts: opts, scratch: dir}}
	t.stage = t.runner.newStage(stage)
	t.stage.binary, buildErr, err = t.runner.compile(ctx, t.stage, filepath.Join(dir, "stage.test"))
	if err == nil {
		err = ctx.Err()
	}
	if err != nil || buildErr != "" {
		t.Close()
		return nil, buildErr, err
	}
	t.Note = t.stage.note
	return t, "", nil
}

// Run runs a test in its own process with the given arguments. The outcome is NotRun if ctx is
// cancelled or the machine is at fault.
func (t *Tests) Run(ctx context.Context, test course.Test, args ...string) TestResult {
	r := runner{opts: t.runner.opts, scratch: t.runner.scratch}
	r.opts.Args = append(slices.Clone(r.opts.Args), args...)
	return r.runTest(ctx, t.stage, test)
}

// Blame looks for another stage that makes a test fail with the given arguments. It requires
// Options.Reference and must not be called concurrently.
func (t *Tests) Blame(ctx context.Context, test course.Test, args ...string) Blame {
	r := runner{opts: t.runner.opts, scratch: t.runner.scratch}
	r.opts.Args = append(slices.Clone(r.opts.Args), args...)
	in := r.newInvestigation(t.stage)
	blame, _ := in.explain(ctx, test)
	if ctx.Err() != nil || in.fault != nil {
		return Blame{}
	}
	return blame
}

// WithEnv returns the same tests with extra environment variables for their processes. Close either
// t or the result, but not both, because they share the binary.
func (t *Tests) WithEnv(variables ...string) *Tests {
	with := &Tests{Note: t.Note, dir: t.dir, stage: t.stage,
		runner: runner{opts: t.runner.opts, scratch: t.runner.scratch}}
	with.runner.opts.Env = append(slices.Clone(t.runner.opts.Env), variables...)
	return with
}

// Close removes the binary.
func (t *Tests) Close() { os.RemoveAll(t.dir) }
