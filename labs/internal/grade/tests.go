// Tests: the tests of one stage, compiled once and run many times. The command labs soak uses this
// type to run a test with many seeds.

package grade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"tinykv/labs/course"
)

// Tests are the compiled tests of a stage. Run may be called from several goroutines.
type Tests struct {
	Note string // a notice about how they were built, or ""

	dir    string // a temporary directory with the binary
	runner runner
	stage  *stageRun
}

// Build compiles the tests of a stage, with the tree, overlay and limits of opts. buildErr has the
// compiler's messages if they do not compile; err is a failure of the grader itself. The caller
// closes the result.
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

// Run runs a test in a process of its own with the given arguments. The outcome is NotRun if ctx is
// cancelled or the machine is at fault.
func (t *Tests) Run(ctx context.Context, test course.Test, args ...string) TestResult {
	r := runner{opts: t.runner.opts, scratch: t.runner.scratch}
	r.opts.Args = append(slices.Clone(r.opts.Args), args...)
	return r.runTest(ctx, t.stage, test)
}

// Blame looks for another stage that makes a test fail with the given arguments. It needs
// Options.Reference. It must not be called concurrently.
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

// WithEnv returns the same tests with more variables in the environment of their processes. Close
// only one of t and the result, because they share the binary.
func (t *Tests) WithEnv(variables ...string) *Tests {
	with := &Tests{Note: t.Note, dir: t.dir, stage: t.stage,
		runner: runner{opts: t.runner.opts, scratch: t.runner.scratch}}
	with.runner.opts.Env = append(slices.Clone(t.runner.opts.Env), variables...)
	return with
}

// Close removes the binary.
func (t *Tests) Close() { os.RemoveAll(t.dir) }
