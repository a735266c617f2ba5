// The retry step: other ways to combine the code of a stage that has failures. See pipeline.go.

package grade

import (
	"context"
	"errors"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/combine"
)

// Fallback is a way to combine the code other than the first, which is the zero value.
type Fallback string

// The fallbacks, in the order in which they are tried.
const (
	Reset     Fallback = "reset"
	OwnDesign Fallback = "own design"
)

var fallbacks = []Fallback{Reset, OwnDesign}

// of returns the fallback for a first plan.
func (f Fallback) of(plan combine.Plan) combine.Plan {
	switch f {
	case Reset:
		return plan.ResetAll()
	case OwnDesign:
		return plan.OwnDesign()
	}
	return plan
}

// candidate is a fallback's build, and the kind of failure that it may cure.
type candidate struct {
	*build
	mayCure func(TestResult) bool
}

// candidateFor builds a fallback for a run with failures, with the reference's code for the stages
// in reset. It returns nil if the fallback can't help.
func (r *runner) candidateFor(ctx context.Context, s *stageRun, f Fallback, reset []course.Stage) (*candidate, error) {
	c := &candidate{mayCure: s.isSuspicious}
	// The student's own design is tried only after a crash or a compile error, which includes one
	// in later code that was left out.
	needsCrash := f == OwnDesign && s.binary != nil
	mayHelp := func(t TestResult) bool {
		return c.mayCure(t) && (!needsCrash || hasCrashed(t) || len(s.program.LeftOut()) > 0)
	}
	if !slices.ContainsFunc(s.results, mayHelp) {
		return nil, nil
	}
	plan := f.of(planFor(r.code, s.ID)).Reset(reset...)
	dirs := r.code.StageDirs()
	if s.binary != nil {
		dirs = s.binary.dirs
	}
	differs, err := s.program.DiffersFrom(plan, dirs)
	if err != nil || !differs {
		return nil, err
	}
	if c.build, err = r.compile(ctx, s.Stage, plan); err != nil || c.binary == nil {
		return nil, err
	}

	c.fallback, c.trouble = f, "fails"
	switch {
	case s.binary == nil:
		c.trouble = "does not compile"
	case needsCrash && len(c.program.LeftOut()) >= len(s.program.LeftOut()):
		c.mayCure, c.trouble = hasCrashed, "crashes"
	}
	return c, nil
}

// retry runs a stage with failures on a fallback, and adopts it if it earns more points.
func (r *runner) retry(ctx context.Context, s *stageRun, f Fallback) error {
	if s.binary == nil {
		return nil // compileStage has tried it
	}
	c, err := r.candidateFor(ctx, s, f, nil)
	if c == nil {
		return err
	}
	in := r.newInvestigation(s)
	other := &stageRun{Stage: s.Stage, build: c.build}
	if !in.changesAny(ctx, c, s, other) {
		return in.fault
	}
	if err := in.runner.rerun(ctx, s, other, c.mayCure); err != nil {
		return err
	}
	if gain, cured := other.gainOver(s); gain > 0 && in.isRepeatable(ctx, other, s, cured) {
		s.build, s.results = c.build, other.results
		s.timeoutBlame = nil
	}
	return in.fault
}

// retryAlone is like retry, for a fallback whose gain is hidden by a mistake in an earlier stage.
// It compares the builds without the earlier stages, where they differ only in the fallback.
func (r *runner) retryAlone(ctx context.Context, in *investigation, f Fallback) error {
	s := in.stage
	alone := in.lostAlone(ctx)
	if alone == nil {
		return in.fault
	}
	c, err := r.candidateFor(ctx, alone, f, in.suspects)
	if c == nil {
		return err
	}
	if !in.curesAny(ctx, c, alone) || in.fault != nil {
		return in.fault
	}

	// With the earlier stages, the cured tests still fail or don't compile, but earn their points.
	whole, err := r.compile(ctx, s.Stage, f.of(planFor(r.code, s.ID)))
	if err != nil {
		return err
	}
	whole.fallback, whole.trouble = c.fallback, c.trouble
	if whole.binary == nil {
		whole.buildErr = explainBuild(whole, s.Stage)
	}
	other := &stageRun{Stage: s.Stage, tests: s.tests, build: whole}
	needsRun := func(t TestResult) bool {
		isCurable := func(lost TestResult) bool { return lost.Test == t.Test && c.mayCure(lost) }
		// A hang that an earlier stage has caused would only use up its time limit again.
		return t.Points > 0 && t.Outcome != TimedOut || slices.ContainsFunc(alone.results, isCurable)
	}
	after := r.newInvestigation(other)
	defer after.close()
	if err := after.runner.rerun(ctx, s, other, needsRun); err != nil {
		return err
	}
	if err := after.blame(ctx); err != nil {
		return err
	}
	mix := in.mix(ctx, in.suspects)
	for i, lost := range alone.results {
		if c.mayCure(lost) || other.results[i].Points <= s.results[i].Points {
			continue
		}
		if lost.Outcome == TimedOut { // the hang may be an earlier stage's
			in.passes(ctx, mix, s.tests[i])
			lost = in.results[mix][lost.Test]
		}
		// A failure that the fallback may not cure stands.
		if alone.isSuspicious(lost) && !c.mayCure(lost) && !mentionsPanic(lost) {
			other.results[i] = s.results[i]
		}
	}
	if in.fault != nil {
		return in.fault
	}
	if gain, _ := other.gainOver(s); gain > 0 {
		s.build, s.results = whole, other.results
		s.explained = len(s.results)
		// The next fallback must beat this one. The deferred close removes the old mixes.
		in.mixes, after.mixes = after.mixes, in.mixes
		in.results = after.results
	}
	return nil
}

// curesAny reports whether a candidate repeatably passes a test that has failed on a mix.
func (in *investigation) curesAny(ctx context.Context, c *candidate, mix *stageRun) bool {
	other := &stageRun{Stage: mix.Stage, build: c.build}
	if !in.changesAny(ctx, c, mix, other) {
		return false
	}
	for i, test := range in.stage.tests {
		if c.mayCure(mix.results[i]) && in.passes(ctx, other, test) {
			return in.isRepeatable(ctx, other, mix, test)
		}
	}
	return false
}

// changesAny reports whether a failure in a run has a different outcome on other, the candidate's
// build. Usually the tested stage is wrong, and one test for each outcome is enough to show that.
func (in *investigation) changesAny(ctx context.Context, c *candidate, run, other *stageRun) bool {
	tried := map[Outcome]bool{}
	for i, test := range in.stage.tests {
		before := run.results[i]
		if !c.mayCure(before) || tried[before.Outcome] {
			continue
		}
		tried[before.Outcome] = true
		if in.passes(ctx, other, test) || in.results[other][test.Name].Outcome != before.Outcome {
			return true
		}
	}
	return false
}

// lostAlone returns the mix without the student's earlier stages. It has a result for each test
// that has lost its points: the result that blame saw on that mix, or else the stage's own.
// lostAlone returns nil if there is no such test or no such earlier stage.
func (in *investigation) lostAlone(ctx context.Context) *stageRun {
	s := in.stage
	isLost := func(t TestResult) bool { return t.Outcome != "" && t.Points < t.MaxPoints }
	if len(in.suspects) == 0 || !slices.ContainsFunc(s.results, isLost) {
		return nil
	}
	mix := in.mix(ctx, in.suspects)
	if in.fault != nil {
		return nil
	}
	alone := &stageRun{Stage: s.Stage, build: mix.build, stubs: s.stubs, results: make([]TestResult, len(s.tests))}
	for i, own := range s.results {
		if seen, known := in.results[mix][own.Test]; known && isLost(own) {
			alone.results[i] = seen
		} else if isLost(own) {
			alone.results[i] = own
		}
	}
	return alone
}

// rerun gives another build its results. It runs the tests that passed or that are selected, and
// copies the other results.
func (r *runner) rerun(ctx context.Context, s, other *stageRun, selected func(TestResult) bool) error {
	for i, test := range s.tests {
		result := s.results[i]
		if result.Outcome == Passed || selected(result) || mentionsPanic(result) {
			result = r.runTest(ctx, other, test)
		}
		if result.Outcome == NotRun {
			return errors.New(result.Message)
		}
		other.results = append(other.results, result)
	}
	return nil
}

// gainOver returns how many more points a run has than an earlier one, and a test that has gained.
// A run gains nothing if its failures would withhold more than it wins.
func (s *stageRun) gainOver(earlier *stageRun) (gain int, cured course.Test) {
	if finalPoints(s.results) < finalPoints(earlier.results) {
		return 0, cured
	}
	for i, test := range earlier.tests {
		gain += s.results[i].Points - earlier.results[i].Points
		if s.results[i].Points > earlier.results[i].Points {
			cured = test
		}
	}
	return gain, cured
}

// finalPoints returns the points that a report would give for these results.
func finalPoints(results []TestResult) int {
	s := StageResult{Tests: slices.Clone(results)}
	s.WithholdBudgets()
	return s.Points()
}

// hasCrashed reports whether a test crashed or its simulator caught a panic.
func hasCrashed(t TestResult) bool {
	return t.Outcome == Crashed || t.Seeded && mentionsPanic(t)
}

// mentionsPanic reports whether a test failed with a panic, which a few hand-written tests catch.
func mentionsPanic(t TestResult) bool { return strings.Contains(t.Message, "panic: ") }
