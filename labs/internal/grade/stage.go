// A stage during a run, and how its combinations are built.

package grade

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
	"tinykv/labs/internal/starter"
)

// stageRun is the state of a stage.
type stageRun struct {
	course.Stage
	builds      map[combination]*build
	isDescribed bool // the table has its fallbacks

	mu    sync.Mutex // guards table while tests are running
	table *table
}

// newStage returns a stage's state before it is built.
func (r *runner) newStage(stage course.Stage) *stageRun {
	only := r.opts.Only
	tests := filter(stage.Tests, func(t course.Test) bool { return only == nil || only.MatchString(t.Name) })
	t := newTable(stage.ID, tests)
	files, _ := starter.Read(r.opts.Root, stage) // an unreadable file has no stubs and does not compile
	for _, f := range starter.Unimplemented(files, stage) {
		t.stubs = append(t.stubs, f.String())
	}
	if id := AboutStage(stage.ID); slices.ContainsFunc(r.opts.Table, func(s course.Stage) bool { return s.ID == id }) {
		t.tested = []string{id}
	}
	return &stageRun{Stage: stage, table: t, builds: map[combination]*build{}}
}

// hasTimedOut reports whether a test has timed out on the job's combination.
func (j job) hasTimedOut() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, has := j.table.timeouts[j.combination]
	return has
}

// buildOf returns the build whose binary runs a combination's tests. It is empty if the run ended
// before that build.
func (s *stageRun) buildOf(c combination) *build {
	return cmp.Or(s.builds[s.table.canonical(c)], &build{})
}

// describe adds to a stage's table what the search for a failure's cause needs. A stage without
// failures doesn't pay for that.
func (r *runner) describe(s *stageRun) {
	first := s.builds[combination{}]
	if s.isDescribed || r.code == nil || first == nil {
		return
	}
	if first.binary != nil && !slices.ContainsFunc(score(s.table).tests, s.table.isSuspicious) {
		return
	}
	s.isDescribed = true
	plan := planFor(r.code, s.ID)
	s.table.fallbacks = filter(fallbacks, func(f Fallback) bool { return !plan.IsSameAs(f.of(plan)) })
	s.table.likely = filter(s.table.builds[combination{}].suspects, r.hasFailed)
}

// hasFailed reports whether a stage has failures of its own, either in this run or, if it isn't
// part of this run, in its last one.
func (r *runner) hasFailed(stage string) bool {
	for _, s := range r.stages {
		if s.ID == stage {
			return slices.ContainsFunc(score(s.table).tests, func(t TestResult) bool { return t.Points < t.MaxPoints })
		}
	}
	return r.opts.Failed(stage)
}

// planFor returns the first way to combine the code for a stage's graded tests.
func planFor(code *combine.Code, stage string) combine.Plan {
	return code.WithoutTests().Plan(code.Supplied(AboutStage(stage)))
}

// fillBuild builds a combination, unless an earlier build has the same program.
func (r *runner) fillBuild(ctx context.Context, s *stageRun, c combination) (err error) {
	var b *build
	var facts built
	if r.code == nil {
		b, err = r.compileTests(ctx, s, nil)
	} else {
		b, facts, err = r.combineAndCompile(ctx, s, c)
	}
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	facts.compiles = b.binary != nil
	s.builds[c], s.table.builds[c] = b, facts
	return nil
}

// combineAndCompile is fillBuild for a tree that the reference completes.
func (r *runner) combineAndCompile(ctx context.Context, s *stageRun, c combination) (b *build, facts built, err error) {
	plan := c.fallback.of(planFor(r.code, s.ID))
	if whole := s.builds[c.without()]; whole != nil { // its plan already leaves out the broken code
		isReset := func(other course.Stage) bool { return slices.Contains(strings.Fields(c.reset), other.ID) }
		plan = whole.program.Reset(filter(r.opts.Table, isReset)...)
	}
	if b, facts.sameAs, err = s.sameProgram(plan, c); b == nil && err == nil {
		b, err = r.compile(ctx, s, plan)
	}
	if err != nil {
		return nil, facts, err
	}
	if c.reset != "" {
		facts.entangled = b.program.IsEntangled()
		return b, facts, nil
	}
	facts.leftOut = len(b.program.LeftOut())
	for _, other := range r.opts.Table {
		// The packages are unknown if the build ended before it had read them.
		isLinked := func(file string) bool { return b.dirs == nil || slices.Contains(b.dirs, path.Dir(file)) }
		isOwn := r.code.IsEdited(other) && !b.program.Supplies(other) && other.ID != AboutStage(s.ID)
		if isOwn && slices.ContainsFunc(other.Files(), isLinked) {
			facts.suspects = append(facts.suspects, other.ID)
		}
	}
	return b, facts, nil
}

// sameProgram returns a build for c's plan that shares the binary of c's counterpart without a
// fallback, and that counterpart. It returns nil if the two may behave differently.
func (s *stageRun) sameProgram(plan combine.Plan, c combination) (*build, *combination, error) {
	counterpart := combination{reset: c.reset}
	other := s.builds[counterpart]
	if other == nil || other.binary == nil || s.table.canonical(counterpart) != counterpart {
		return nil, nil, nil
	}
	if differs, err := other.program.DiffersFrom(plan, other.dirs); differs || err != nil {
		return nil, nil, err
	}
	program, err := plan.Combine()
	return &build{program: program, dirs: other.dirs, binary: other.binary}, &counterpart, err
}

// compile builds a stage's tests as a plan says. It leaves out the later code that doesn't compile,
// or that keeps the program from starting, unless the tests can't be built without that code.
func (r *runner) compile(ctx context.Context, s *stageRun, plan combine.Plan) (*build, error) {
	compile := func(plan combine.Plan) (*build, error) {
		builds := map[*combine.Program]*build{}
		program, messages, err := plan.Compile(func(p *combine.Program) (_ string, err error) {
			if builds[p], err = r.compileTests(ctx, s, p); err != nil {
				return "", err
			}
			return builds[p].buildErr, nil
		})
		if err == nil && messages != "" {
			builds[program].buildErr = explainBuild(builds[program], s.ID)
		}
		return builds[program], err
	}
	first, err := compile(plan)
	if err != nil || first.binary == nil || !first.program.RunsExtraCodeAtStartup(first.dirs) {
		return first, err
	}

	started, failure, err := first.program.Compile(func(p *combine.Program) (string, error) {
		return r.start(ctx, p, first.dirs)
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

// explainBuild adds a hint to the compiler's messages if they point at the reference's code. The
// hint comes first because a long list of messages is truncated.
func explainBuild(b *build, stage string) string {
	for _, file := range b.changes.Paths() {
		if b.program.IsReference(file) && strings.Contains(b.buildErr, file+":") {
			return fmt.Sprintf("%s comes from the reference while stage %s is being tested: keep the provided names "+
				"and signatures unchanged\n%s", file, stage, b.buildErr)
		}
	}
	return b.buildErr
}

// removeMixes removes the binaries of the mixes once the grade is final. They would otherwise fill
// the disk in a long run.
func (s *stageRun) removeMixes() {
	if len(nextCells(s.table)) > 0 {
		return
	}
	for c, b := range s.builds {
		if c.reset != "" && b.binary != nil {
			os.Remove(b.binary.path) // the scratch directory is removed at the end in any case
		}
	}
}

// notices says in what way a stage was not tested with all of the student's code.
func (s *stageRun) notices(v verdict) (notices []string) {
	switch v.fallback {
	case Reset:
		notices = append(notices, fmt.Sprintf("stage %s was tested without your edits to the files of later and "+
			"unfinished stages, because it %s with them.", s.ID, v.trouble))
	case OwnDesign:
		notices = append(notices, fmt.Sprintf("stage %s was tested with your own code for the later stages, because "+
			"it %s with the reference's. A bug in a later stage may therefore cost it points.", s.ID, v.trouble))
	}
	if b := s.buildOf(combination{fallback: v.fallback}); b.program != nil {
		notices = append(notices, Notice("stage "+s.ID+" was tested without "+brokenCode, b.program.LeftOut())...)
	}
	return notices
}

const brokenCode = "code that doesn't compile or that fails at startup"
