// The checks that compile and run tests: starter, red, empty, first, steps, green. doc.go describes
// each one. A check reports mistakes in the course as problems and returns an error only if it
// can't run.

package proof

import (
	"context"
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// checkStarter runs go vet, tests included, on a single starter with the stubs for all of p.Stages.
// It then compiles that starter with the outlines for those stages.
//
// One starter is enough: a student who starts at a later stage gets some of the same stubs, and
// reference files for the rest. Only the stages' packages are checked. Other packages can't break,
// because a starter keeps all exported declarations.
//
// An outline only adds code that nothing calls, so the other checks need not be repeated with it.
func checkStarter(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	if s.ID != p.Stages[0].ID {
		return nil, nil // the call for the first stage already checked all stages
	}
	stubs, err := p.setup(s).Stubs(p.Reference, p.Stages...)
	if err != nil {
		return []string{err.Error()}, nil
	}
	var packages []string
	outlines := stubs
	for _, stage := range p.Stages {
		outline, err := starter.Outline(outlines.Over(p.Reference), p.Reference, stage)
		if err != nil {
			return []string{err.Error()}, nil
		}
		if len(outline.Skipped) > 0 {
			return []string{fmt.Sprintf("the outline is missing %v", outline.Skipped)}, nil
		}
		outlines = outline.Changes.Over(outlines)
		for _, file := range stage.Files() {
			packages = append(packages, "./"+path.Dir(file))
		}
	}
	if problems, err := p.goCommand(ctx, "vet", stubs, packages); problems != nil || err != nil {
		return problems, err
	}
	return p.goCommand(ctx, "build", outlines, packages)
}

// goCommand runs go vet or go build with changes overlaid on the reference. If the command fails,
// its output is returned as the problem.
func (p *prover) goCommand(
	ctx context.Context, verb string, changes overlay.Files, packages []string,
) ([]string, error) {
	messages, err := overlay.Go(ctx, p.root, changes, verb, packages...)
	if messages == "" {
		return nil, err
	}
	return []string{"go " + verb + ":\n" + messages}, nil
}

// checkRed runs the stage's tests with stubs for its functions. The code for the other stages comes
// from the reference.
func checkRed(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	stubs, err := starter.Stubs(p.Reference, s)
	if err != nil {
		return []string{err.Error()}, nil
	}
	return p.runTests(ctx, stubs, s, func(t grade.TestResult) string {
		if s.IsOptimization() {
			return missesOnlyBudgets(s, t)
		}
		if t.Outcome != grade.NotImplemented {
			return fmt.Sprintf("%s does not fail at a stub: %s (%s)", t.Test, t.Outcome, oneLine(t.Message))
		}
		return ""
	})
}

// checkEmpty runs the stage's tests with functions that do nothing. Such code violates no safety
// rule, so a test passes unless it also checks that its scenario was reached.
func checkEmpty(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	if s.IsOptimization() {
		return nil, nil
	}
	empty, err := starter.Empty(p.Reference, s)
	if err != nil {
		return []string{err.Error()}, nil
	}
	return p.runTests(ctx, empty, s, func(t grade.TestResult) string {
		if t.Points > 0 {
			return t.Test + " passes with empty functions: make it check that its scenario was reached"
		}
		// An empty function has no loop, so the student would be waiting on a hang in our code.
		if t.Outcome == grade.TimedOut {
			return t.Test + " hangs with empty functions: " + oneLine(t.Message)
		}
		return ""
	})
}

// missesOnlyBudgets returns what is wrong with a test result for an optimization's slow version, or
// "". The slow version must fail each test that has a budget by missing that budget, and pass all
// other tests.
func missesOnlyBudgets(s course.Stage, t grade.TestResult) string {
	hasBudget := slices.ContainsFunc(s.Tests, func(row course.Test) bool { return row.Name == t.Test && row.Budget })
	if !hasBudget {
		return passes(t)
	}
	if t.Outcome != grade.Failed || !slices.ContainsFunc(t.Figures, grade.Figure.Missed) {
		return fmt.Sprintf("%s does not report a missed budget: %s (%s)", t.Test, t.Outcome, oneLine(t.Message))
	}
	return ""
}

// firstTest matches the test name in a command that runs a single test: "make project1a
// RUN=TestGet".
var firstTest = regexp.MustCompile(`RUN=(\w+)`)

// checkFirst runs the first test named in the handout. Only the functions named before that test
// are implemented; the stage's other functions are stubs.
func checkFirst(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	blocks, words := parseHandout(string(p.Reference[s.Handout]))
	for _, b := range blocks {
		found := firstTest.FindStringSubmatch(b.text)
		if found == nil || !strings.HasPrefix(b.info, "sh") {
			continue
		}

		// Make a copy of the stage that lists only the functions that are still stubs.
		rest := s
		rest.Functions = slices.Clone(s.Functions)
		for _, w := range words {
			if w.line < b.line {
				rest.Functions = slices.DeleteFunc(rest.Functions, w.names)
			}
		}
		if len(rest.Functions) == len(s.Functions) {
			return []string{fmt.Sprintf("%s:%d: a first test is listed with no function name before it",
				s.Handout, b.line)}, nil
		}
		stubs, err := starter.Stubs(p.Reference, rest)
		if err != nil {
			return []string{err.Error()}, nil
		}
		test := found[1]
		s.Tests = slices.DeleteFunc(slices.Clone(s.Tests), func(t course.Test) bool { return t.Name != test })
		return p.runTests(ctx, stubs, s, passes)
	}
	return []string{s.Handout + " names no first test"}, nil
}

var (
	// stepRow matches a row of a handout's table, from its function to its test:
	//
	//	| `Get` | ... | `TestGet` |
	stepRow = regexp.MustCompile("(?m)^\\| (`[\\w.]+`) \\|.* (`Test\\w+`) \\|$")
	// taskPromise matches the text up to the next sentence like "Now `TestGet` passes". As in
	// stepRow, one group captures the functions and the other the tests.
	taskPromise = regexp.MustCompile("(?s)(.*?)(?:Now|Then) (`Test[^.]*`) pass")
	// numberedTask matches a task and its indented lines. It captures the task number.
	numberedTask = regexp.MustCompile(`(?m)^(\d+)\. .*(?:\n +.*)*`)
	// checkpoint matches a promise at the end of a task.
	checkpoint = regexp.MustCompile("(?:Now|Then) `Test[^.]*` pass(?:es)?\\.$")
)

// missingCheckpoints returns a problem for each task that doesn't end with a test to run. The last
// task doesn't need one, because all tests pass after it.
func missingCheckpoints(handout string) (problems []string) {
	_, section, _ := strings.Cut(handout, "\n## Tasks")
	section, _, _ = strings.Cut(section, "\n## ")
	tasks := numberedTask.FindAllStringSubmatch(section, -1)
	for i, task := range tasks {
		if i < len(tasks)-1 && !checkpoint.MatchString(task[0]) {
			problems = append(problems,
				fmt.Sprintf("task %s has no checkpoint: end it with \"Now `TestName` passes.\"", task[1]))
		}
	}
	return problems
}

// checkSteps follows the handout's table of steps, or its tasks if it has no table. Each promised
// test must pass while all the functions named later are still stubs. In projects 1 to 5, every
// task but the last must promise a test.
func checkSteps(ctx context.Context, p *prover, s course.Stage) (problems []string, err error) {
	handout := string(p.Reference[s.Handout])
	if s.InDatabase() {
		problems = missingCheckpoints(handout)
	}
	steps := stepRow.FindAllStringSubmatch(handout, -1)
	hasTable := len(steps) > 0
	if !hasTable {
		start, _, _ := strings.Cut(handout, "\n## Background") // contains the first steps
		_, tasks, _ := strings.Cut(handout, "\n## Tasks")
		steps = taskPromise.FindAllStringSubmatch(start+tasks, -1)
	}
	rest := s // the stage with only the functions that are still stubs
	for _, match := range steps {
		_, functions := parseHandout(match[1])
		for _, w := range functions {
			rest.Functions = slices.DeleteFunc(slices.Clone(rest.Functions), w.names)
		}
		stubs, err := starter.Stubs(p.Reference, rest)
		if err != nil {
			return []string{err.Error()}, nil
		}
		step := s
		step.Tests = slices.DeleteFunc(slices.Clone(s.Tests), func(t course.Test) bool {
			return !strings.Contains(match[2], "`"+t.Name+"`")
		})
		if len(step.Tests) == 0 {
			return []string{fmt.Sprintf("a step names %s, which the stage doesn't have", match[2])}, nil
		}
		found, err := p.runTests(ctx, stubs, step, passes)
		if err != nil {
			return nil, err
		}
		problems = append(problems, found...)
	}
	if hasTable && len(rest.Functions) > 0 {
		problems = append(problems, fmt.Sprintf("the table of steps is missing %v", rest.Functions))
	}
	return problems, nil
}

// A test with a budget states the reference's cost. figureTolerance is the fraction by which the
// reference's measured cost may differ from that number.
const figureTolerance = 0.03

// checkGreen runs the stage's tests on the reference. Every test must pass. A test with a budget
// states the reference's cost, and the measured cost must agree with that figure.
//
// When all checks are run, checkGreen skips any stage that has no budgets and whose handout runs
// all its tests, because checkCommands runs the same tests.
func checkGreen(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	blocks, _ := parseHandout(string(p.Reference[s.Handout]))
	handoutRunsTests := slices.ContainsFunc(blocks, func(b block) bool {
		return b.info == "sh done" && b.text == "make project"+s.ID+"\n"
	})
	if p.Only == nil && !s.IsOptimization() && handoutRunsTests {
		return nil, nil
	}
	return p.runTests(ctx, nil, s, func(t grade.TestResult) string {
		for _, f := range t.Figures {
			differs := math.Abs(f.Measured-f.Reference) > figureTolerance*f.Reference
			beatsTheLimit := f.Measured < f.Limit // if so, the stated limit is wrong
			if differs || beatsTheLimit {
				return fmt.Sprintf("%s: %s: the reference measures %v, but the test says %v, with a limit of %v",
					t.Test, f.What, f.Measured, f.Reference, f.Limit)
			}
		}
		return passes(t)
	})
}

// passes returns "" if the test passed, and the problem otherwise.
func passes(t grade.TestResult) string {
	if t.Outcome != grade.Passed {
		return fmt.Sprintf("%s: %s (%s)", t.Test, t.Outcome, oneLine(t.Message))
	}
	return ""
}

// runTests runs a stage's graded tests with changes overlaid on the reference. It calls problem on
// each result; problem returns what is wrong with the result, or "".
func (p *prover) runTests(ctx context.Context, changes overlay.Files, s course.Stage,
	problem func(grade.TestResult) string,
) (problems []string, err error) {
	report, err := grade.Run(ctx, grade.Options{
		Root: p.root, Stages: []course.Stage{s}, Overlay: func(string) overlay.Files { return changes },
	})
	if err != nil {
		return nil, err
	}
	for stage, t := range report.Each {
		if stage.BuildError != "" {
			return []string{"its tests do not compile:\n" + stage.BuildError}, nil
		}
		if text := problem(t); text != "" {
			problems = append(problems, text)
		}
	}
	return problems, nil
}

// oneLine replaces each run of white space by one space.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
