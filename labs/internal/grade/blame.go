// The search for the stage at fault. A stage's tests run on top of the student's earlier stages, so
// a mistake in one of those can make them fail. Failed tests are rerun on mixes of the student's
// code and the reference:
//
//	earlier stages       tested stage   shows
//	the reference's      the student's  whether the tested stage is right
//	the student's        the reference  whether an earlier stage is wrong
//	the student's first  either         which one, by bisection
//
// Usually the tested stage is wrong, and the first mix ends the search. Otherwise, the search
// starts with the likely stages, trying each with the reference's code for all the others. A stage
// is likely if it fails its own tests or is known to make another test fail.

package grade

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sort"
	"strings"

	"tinykv/labs/course"
)

// Blame names an earlier stage whose code makes a test fail.
type Blame struct {
	Stage string // "" if no earlier stage is known to be involved
	// Shared is set if the test fails only when both stages use the student's code. The mistake may
	// then be in either.
	Shared bool
	// OrEarlier is set if Stage makes the test fail only on top of the student's stages that
	// precede Stage. A correct stage can do that if its design exposes a mistake in one of them.
	OrEarlier bool
}

// investigation is the search for the causes of one stage's failures.
type investigation struct {
	runner   *runner // runs the mixes; has no observer and keeps no traces
	stage    *stageRun
	tested   []course.Stage // the stage whose code is under test, if it is in the table
	suspects []course.Stage // the student's other stages in the test binary, in order
	likely   []string       // IDs of the suspects to try first

	mixes   map[string]*stageRun                // the binaries built so far
	results map[*stageRun]map[string]TestResult // by mix and test name

	fault error // why the machine could not build or run a mix; if set, no finding counts
}

// isSuspicious reports whether another stage's code may have caused a result. A test that reaches
// one of the stage's own stubs needs no explanation, and skipKnownHang may have found one already.
func (s *stageRun) isSuspicious(t TestResult) bool {
	switch t.Outcome {
	case "", Passed, NotRun:
		return false
	case NotImplemented:
		isOwn := func(stub string) bool {
			return slices.Contains(s.stubs, stub) || strings.HasSuffix(stub, fromOutline+s.ID)
		}
		return len(s.stubs) == 0 || !slices.ContainsFunc(t.Unimplemented, isOwn)
	}
	return t.Blame.Stage == ""
}

// isUnexplained reports whether a failure might have earned its points if the run had gone on.
func (r *runner) isUnexplained(s *stageRun, index int) bool {
	result := s.results[index]
	if index < s.explained || r.code == nil || !s.isSuspicious(result) {
		return false
	}
	return hasCrashed(result) || len(r.newInvestigation(s).suspects) > 0
}

// blame looks for the earlier stage behind each failure. A test earns its points if it passes
// without that stage, because a student who had left the stage unwritten would get them too.
func (in *investigation) blame(ctx context.Context) error {
	s := in.stage
	for i, test := range s.tests {
		result := &s.results[i]
		if !s.isSuspicious(*result) {
			continue
		}
		explain := in.explain
		if result.Outcome == TimedOut {
			explain = in.explainTimeout
		}
		blame, earnsPoints := explain(ctx, test)
		if err := cmp.Or(ctx.Err(), in.fault); err != nil {
			return err
		}
		s.explained = i + 1
		result.Blame = blame
		if earnsPoints {
			result.Points = result.MaxPoints
		} else if message, found := in.hiddenFailure(ctx, test); found {
			result.Message = message
		}
	}
	return nil
}

// FailsAlone begins the message of a test that couldn't run on the student's earlier stages and
// that fails on the reference's.
const FailsAlone = "It also fails with the reference's earlier stages: "

// hiddenFailure returns a message about a test that never ran with the student's earlier stages,
// but ran and failed without them. The stage's build error or hang doesn't explain such a failure.
func (in *investigation) hiddenFailure(ctx context.Context, test course.Test) (message string, found bool) {
	if !in.stage.neverRan() || len(in.suspects) == 0 {
		return "", false
	}
	alone := in.mix(ctx, in.suspects)
	result, known := in.results[alone][test.Name]
	if !known || alone.neverRan() || result.Outcome == Passed {
		return "", false
	}
	return FailsAlone + result.Message, true
}

// skipKnownHangs calls skipKnownHang for the hidden or the visible stages that have a timeout.
func (r *runner) skipKnownHangs(ctx context.Context, hidden bool) {
	for _, s := range r.stages {
		if s.timedOut.Load() && ctx.Err() == nil && r.opts.Hidden(s.ID) == hidden {
			r.skipKnownHang(ctx, s)
		}
	}
}

// skipKnownHang looks for the cause of a stage's first timeout while its remaining tests wait. If
// an earlier stage is at fault, each test that passes without it earns its points, and isn't run
// just to hang again. The other tests run as usual, and blame reports any machine fault.
func (r *runner) skipKnownHang(ctx context.Context, s *stageRun) {
	first := slices.IndexFunc(s.results, func(t TestResult) bool { return t.Outcome == TimedOut })
	r.observe(Event{Stage: s.ID, Blaming: true})
	in := r.newInvestigation(s)
	defer in.close()
	blame, _ := in.explain(ctx, s.tests[first])
	if in.fault != nil {
		return
	}
	s.timeoutBlame = &blame
	if blame.Stage == "" || blame.Shared {
		return
	}
	why := fmt.Sprintf("not run with your stage %s, because %s timed out:\n%s",
		blame.Stage, s.tests[first].Name, s.results[first].Message)
	for i, test := range s.tests {
		result := &s.results[i]
		mayHang := result.Outcome == "" || result.Outcome == TimedOut
		if !mayHang || !in.passes(ctx, in.mix(ctx, in.suspects), test) {
			continue
		}
		if result.Outcome == "" {
			*result = r.result(s, test, evaluation{outcome: TimedOut, message: why}, execution{})
			r.observe(Event{Stage: s.ID, Done: result, Open: true})
		}
		result.Blame = blame
		result.Points = result.MaxPoints
	}
}

func (r *runner) newInvestigation(s *stageRun) *investigation {
	quiet := r.opts
	quiet.Observe, quiet.TraceDir = nil, ""
	in := &investigation{
		runner: &runner{opts: quiet, scratch: r.scratch, code: r.code}, stage: s,
		mixes: map[string]*stageRun{}, results: map[*stageRun]map[string]TestResult{},
	}
	imports := r.importedBy(s)
	for _, other := range r.opts.Table {
		isOwn := func(file string) bool {
			isEdited := !bytes.Equal(r.code.Files[file], r.opts.Reference[file])
			return imports(file) && isEdited && !s.program.Supplies(other)
		}
		if other.ID == AboutStage(s.ID) {
			in.tested = append(in.tested, other)
		} else if slices.ContainsFunc(other.Files(), isOwn) {
			in.suspects = append(in.suspects, other)
			if r.hasFailed(other.ID) {
				in.likely = append(in.likely, other.ID)
			}
		}
	}
	return in
}

// close removes the binaries of the mixes, which would otherwise fill the disk in a long run.
func (in *investigation) close() {
	for _, mix := range in.mixes {
		if mix.binary != nil {
			os.Remove(mix.binary.path) // the scratch directory is removed at the end in any case
		}
	}
}

// hasFailed reports whether a stage has failures of its own, either in this run or, if it isn't
// part of this run, in its last one.
func (r *runner) hasFailed(stage string) bool {
	for _, s := range r.stages {
		if s.ID == stage {
			return slices.ContainsFunc(s.results, func(t TestResult) bool { return t.Points < t.MaxPoints })
		}
	}
	return r.opts.Failed(stage)
}

// importedBy returns a function that reports whether a file may be part of the stage's test binary.
// The imports of hidden and repeated tests are unknown, because those tests aren't in the tree.
func (r *runner) importedBy(s *stageRun) func(file string) bool {
	dirs, _, err := Sources(r.opts.Root, s.TestDir)
	repeats := slices.ContainsFunc(s.tests, func(t course.Test) bool { return t.Repeats != "" })
	return func(file string) bool { return err != nil || repeats || slices.Contains(dirs, path.Dir(file)) }
}

// explain returns the stage that makes a test fail, and whether the test earns its points.
func (in *investigation) explain(ctx context.Context, test course.Test) (blame Blame, earnsPoints bool) {
	if len(in.suspects) == 0 {
		return Blame{}, false
	}
	// The tested stage may depend on helpers from the student's other stages, or on their whole
	// design. In that case, a failure in this mix proves nothing.
	alone := in.mix(ctx, in.suspects)
	isEntangled := alone.program != nil && alone.program.IsEntangled() || in.stage.fallback == OwnDesign
	if in.fails(ctx, alone, test) && !isEntangled {
		return Blame{}, false
	}
	passesAlone := in.passes(ctx, alone, test)
	for _, id := range in.likely {
		if passesAlone && in.fails(ctx, in.mixWithOnly(ctx, id), test) {
			in.tryFirst(id)
			return Blame{Stage: id}, true
		}
	}

	if in.fails(ctx, in.mix(ctx, in.tested), test) {
		i := in.bisect(ctx, test, in.tested)
		earnsPoints = passesAlone || in.passes(ctx, in.mix(ctx, in.suspects[i:i+1]), test)
		// A stage that doesn't compile or that hangs at startup makes every test fail. That
		// explains this test's failure only if the test passes without that stage.
		if in.stage.neverRan() && !earnsPoints {
			return Blame{}, false
		}
		id := in.suspects[i].ID
		needsOthers := i > 0 && !in.fails(ctx, in.mixWithOnly(ctx, id), test)
		if !needsOthers {
			in.tryFirst(id)
		}
		return Blame{Stage: id, OrEarlier: needsOthers}, earnsPoints
	}

	// Either the test fails only with the student's code on both sides, or it fails intermittently.
	if !passesAlone || !in.isRepeatable(ctx, alone, in.stage, test) {
		return Blame{}, false
	}
	i := in.bisect(ctx, test, nil)
	return Blame{Stage: in.suspects[i].ID, Shared: true}, true
}

// explainTimeout is like explain, but it looks only for the cause of the first timeout, because
// each rerun of an infinite loop uses up the whole time limit.
func (in *investigation) explainTimeout(ctx context.Context, test course.Test) (blame Blame, earnsPoints bool) {
	if in.stage.timeoutBlame == nil {
		blame, earnsPoints = in.explain(ctx, test)
		in.stage.timeoutBlame = &blame
		return blame, earnsPoints
	}
	if in.stage.timeoutBlame.Stage == "" {
		return Blame{}, false
	}
	if !in.stage.timeoutBlame.Shared && in.passes(ctx, in.mix(ctx, in.suspects), test) {
		return *in.stage.timeoutBlame, true
	}
	return in.explain(ctx, test)
}

// tryFirst makes the search start with this suspect for the next test.
func (in *investigation) tryFirst(id string) {
	others := slices.DeleteFunc(slices.Clone(in.likely), func(other string) bool { return other == id })
	in.likely = append([]string{id}, others...)
}

// mixWithOnly returns the mix in which only one suspect uses the student's code.
func (in *investigation) mixWithOnly(ctx context.Context, id string) *stageRun {
	others := slices.DeleteFunc(slices.Clone(in.suspects), func(s course.Stage) bool { return s.ID == id })
	return in.mix(ctx, slices.Concat(others, in.tested))
}

// isRepeatable reports whether, several times in a row, a test passes on one build and fails on
// another. Without this check, a race in the tested stage would get a second chance.
func (in *investigation) isRepeatable(ctx context.Context, passing, failing *stageRun, test course.Test) bool {
	const repeats = 3
	for range repeats {
		delete(in.results[passing], test.Name)
		delete(in.results[failing], test.Name)
		if !in.passes(ctx, passing, test) || in.passes(ctx, failing, test) {
			return false
		}
	}
	return true
}

// bisect returns the index of the first suspect that makes a test fail when all later suspects and
// the replaced stages come from the reference. The test must fail with all suspects included.
func (in *investigation) bisect(ctx context.Context, test course.Test, replaced []course.Stage) int {
	return sort.Search(len(in.suspects)-1, func(i int) bool {
		return in.fails(ctx, in.mix(ctx, slices.Concat(in.suspects[i+1:], replaced)), test)
	})
}

// mix builds the stage's tests with the reference's code for the replaced stages. The result has
// no binary if they don't compile.
func (in *investigation) mix(ctx context.Context, replaced []course.Stage) *stageRun {
	name := ""
	for _, s := range replaced {
		name += " " + s.ID
	}
	if in.mixes[name] == nil {
		b, err := in.runner.compile(ctx, in.stage.Stage, in.stage.program.Reset(replaced...))
		in.fault = cmp.Or(in.fault, err)
		in.mixes[name] = &stageRun{Stage: in.stage.Stage, build: cmp.Or(b, &build{})}
	}
	return in.mixes[name]
}

// passes reports whether a test passes on a mix. It runs the test only once.
func (in *investigation) passes(ctx context.Context, mix *stageRun, test course.Test) bool {
	if in.results[mix] == nil {
		in.results[mix] = map[string]TestResult{}
	}
	result, known := in.results[mix][test.Name]
	if !known {
		result = in.runner.runTest(ctx, mix, test)
		if result.Outcome == NotRun {
			in.fault = cmp.Or(in.fault, errors.New(result.Message))
		}
		if result.Outcome == Passed && !mix.binary.unchanged() {
			result.Outcome = Failed
			result.Message = binaryChanged
		}
		in.results[mix][test.Name] = result
	}
	return result.Outcome == Passed
}

// neverRan reports whether the stage's tests don't compile or hang before the first test.
func (s *stageRun) neverRan() bool { return s.buildErr != "" || s.hangs() }

// fails reports whether a test fails on a mix. A mix that doesn't compile proves nothing, unless
// the failure being explained is that the student's code doesn't compile.
func (in *investigation) fails(ctx context.Context, mix *stageRun, test course.Test) bool {
	if mix.binary == nil {
		return in.stage.buildErr != ""
	}
	return !in.passes(ctx, mix, test)
}
