// The path of a stage through the grader, from top to bottom:
//
//	collect   read the student's code                              combine.Collect
//	combine   put the reference in place of the other exercises    combine.Plan
//	compile   build the tests, without later code that is broken   runner.compile
//	run       run each test in its own process                     runner.runTests
//	retry     after a failure, try two other combinations          runner.retry
//	blame     look for an earlier stage that is at fault           investigation.blame
//
// Run takes every step. Build (for make soak, make hunt and the mutants) and make update's trial
// stop after compile. Overlay gives the other commands the combination that Run finds to be best.
//
// A retry counts only if it scores higher, and a note then says so. The combinations are:
//
//   - The supplied stages are reset, because the student's edits to them may not suit the
//     reference's exercises.
//   - The student's own design is used: the reference replaces only the stubs and the
//     optimizations. The tested stage may rely on a changed signature, or on a map that a later
//     stage creates. This is tried only after a crash or a compile error, because otherwise the
//     later code may merely hide a mistake.

package grade

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
)

// Run grades a tree. If ctx is cancelled, it returns the report with the remaining tests marked
// NotRun. An error means that there is no grade because the machine is missing something, such as
// the go command or disk space. The error says what to do.
func Run(ctx context.Context, opts Options) (*Report, error) {
	start := time.Now()
	r, err := collect(opts)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(r.scratch)
	ctx, r.stop = context.WithCancel(ctx)
	defer r.stop()

	if err := r.compileAll(ctx); err != nil {
		return nil, err
	}
	// A hidden test must not be able to leak anything to a visible test, whose output the student
	// sees. Hidden tests therefore run after all visible tests have finished.
	for _, hidden := range []bool{false, true} {
		// An infinite loop makes every test use up its time limit. So a stage stops at its first
		// timeout, until the other stages' failures have been explained.
		r.runTests(ctx, hidden, true)
		r.explainAll(ctx, hidden, false)
		r.skipKnownHangs(ctx, hidden)
		r.runTests(ctx, hidden, false)
		r.explainAll(ctx, hidden, true)
	}
	if r.fault != nil {
		return nil, r.fault
	}

	r.checkBinaries()
	report := r.report()
	report.Notices = append(report.Notices, observerNotices()...)
	report.Duration = time.Since(start)
	return report, nil
}

// collect reads the student's code and returns a runner for it. The caller must remove the runner's
// scratch directory.
func collect(opts Options) (r *runner, err error) {
	r = &runner{opts: opts.withDefaults()}
	if r.opts.Root, err = filepath.Abs(opts.Root); err != nil {
		return nil, fmt.Errorf("find the tree to grade: %w", err)
	}
	if opts.Reference != nil {
		if r.code, err = combine.Collect(r.opts.Root, opts.Reference, opts.Table); err != nil {
			return nil, err
		}
	}
	if r.scratch, err = os.MkdirTemp("", "labs-grade-"); err != nil {
		return nil, Explain(err)
	}
	return r, nil
}

// compileAll compiles the stages' tests one stage at a time. The go command uses all CPUs, and
// running two linkers concurrently would need too much memory on a small machine.
func (r *runner) compileAll(ctx context.Context) error {
	for _, stage := range r.opts.Stages {
		s := r.newStage(stage)
		r.stages = append(r.stages, s)
		if len(s.tests) == 0 || ctx.Err() != nil {
			continue
		}
		r.observe(Event{Stage: s.ID, Building: true})
		built, err := r.compileStage(ctx, stage)
		if ctx.Err() != nil {
			continue // interrupted
		}
		if err != nil {
			return err
		}
		s.build = built
		r.observe(Event{Stage: s.ID, Built: true, Err: s.buildErr})
	}
	return nil
}

// planFor returns the first way to combine the code for a stage's graded tests.
func planFor(code *combine.Code, stage string) combine.Plan {
	return code.WithoutTests().Plan(code.Supplied(AboutStage(stage)))
}

// compileStage returns the first combination that compiles, or else the messages about the first.
func (r *runner) compileStage(ctx context.Context, s course.Stage) (*build, error) {
	if r.code == nil {
		return r.compileTests(ctx, s, nil)
	}
	plan := planFor(r.code, s.ID)
	first, err := r.compile(ctx, s, plan)
	if err != nil || first.binary != nil {
		return first, err
	}
	for _, f := range fallbacks {
		other, err := r.compile(ctx, s, f.of(plan))
		if err != nil {
			return nil, err
		}
		if other.binary != nil {
			other.fallback, other.trouble = f, "does not compile"
			return other, nil
		}
	}
	first.buildErr = explainBuild(first, s)
	return first, nil
}

// compile builds a stage's tests as a plan says. It leaves out the later code that doesn't compile,
// or that keeps the program from starting, unless the tests can't be built without that code.
func (r *runner) compile(ctx context.Context, s course.Stage, plan combine.Plan) (*build, error) {
	compile := func(plan combine.Plan) (b *build, err error) {
		program, messages, err := plan.Compile(func(p *combine.Program) (string, error) {
			if b, err = r.compileTests(ctx, s, p); err != nil {
				return "", err
			}
			return b.buildErr, nil
		})
		if err == nil && messages != "" {
			b = &build{program: program, changes: program.Changes, buildErr: messages}
		}
		return b, err
	}
	first, err := compile(plan)
	if err != nil || first.binary == nil || !first.program.RunsExtraCodeAtStartup(first.binary.dirs) {
		return first, err
	}

	started, failure, err := first.program.Compile(func(p *combine.Program) (string, error) {
		return r.start(ctx, p, first.binary.dirs)
	})
	if err != nil || failure != "" || slices.Equal(started.LeftOut(), first.program.LeftOut()) {
		return first, err
	}
	second, err := compile(started.Plan)
	if err != nil || second.binary == nil {
		return first, err
	}
	return second, nil
}

// explainAll calls explain for either the hidden stages or the others, and among these for either
// the stages with a timeout or the others. If hidden tests have yet to run, each call uses at most
// half of the remaining time.
func (r *runner) explainAll(ctx context.Context, hidden, timedOut bool) {
	isHidden := func(s *stageRun) bool { return r.opts.Hidden(s.ID) }
	testsWait := !hidden && slices.ContainsFunc(r.stages, isHidden)
	if deadline, ok := ctx.Deadline(); ok && testsWait {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	for _, s := range r.stages {
		isDue := isHidden(s) == hidden && s.timedOut.Load() == timedOut
		if ctx.Err() != nil || r.code == nil || !isDue || !slices.ContainsFunc(s.results, s.isSuspicious) {
			continue
		}
		r.observe(Event{Stage: s.ID, Blaming: true})
		if err := r.explain(ctx, s); err != nil && ctx.Err() == nil { // an interrupted test proves nothing
			r.fault = err
			r.stop()
		}
	}
}

// explain looks for causes of a stage's failures that lie outside the stage: in later code, in an
// earlier stage, or in both.
func (r *runner) explain(ctx context.Context, s *stageRun) error {
	for _, f := range fallbacks {
		if err := r.retry(ctx, s, f); err != nil {
			return err
		}
	}
	in := r.newInvestigation(s)
	defer in.close()
	if err := in.blame(ctx); err != nil {
		return err
	}
	for _, f := range fallbacks {
		if err := cmp.Or(r.retryAlone(ctx, in, f), ctx.Err()); err != nil {
			s.explained = 0 // the remaining failures might have earned their points
			return err
		}
	}
	return nil
}

// notices says in what way a stage was not tested with all of the student's code.
func (b *build) notices(stage string) (notices []string) {
	switch b.fallback {
	case Reset:
		notices = append(notices, fmt.Sprintf("stage %s was tested without your edits to the files of later and "+
			"unfinished stages, because it %s with them.", stage, b.trouble))
	case OwnDesign:
		notices = append(notices, fmt.Sprintf("stage %s was tested with your own code for the later stages, because "+
			"it %s with the reference's. A bug in a later stage may therefore cost it points.", stage, b.trouble))
	}
	if b.program != nil {
		notices = append(notices, notice("stage "+stage+" was tested without "+brokenCode, b.program.LeftOut())...)
	}
	return notices
}

const brokenCode = "code that doesn't compile or that fails at startup"

// explainBuild adds a hint to the compiler's messages if they point at the reference's code. The
// hint comes first because a long list of messages is truncated.
func explainBuild(b *build, s course.Stage) string {
	for _, file := range b.changes.Paths() {
		if b.program.IsReference(file) && strings.Contains(b.buildErr, file+":") {
			return fmt.Sprintf("%s comes from the reference while stage %s is being tested: keep the provided names "+
				"and signatures unchanged\n%s", file, s.ID, b.buildErr)
		}
	}
	return b.buildErr
}
