// The checks that compile and run tests: starter, red, first, green.

package proof

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// checkStarter compiles and vets the starter that begins with the first of the stages, tests included. Later starters
// consist of the same stubs and of files of the reference.
func checkStarter(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	if s.ID != p.Stages[0].ID {
		return nil, nil
	}
	stubs, err := starter.Stubs(p.Reference, course.From(p.Table, s.ID)...)
	if err != nil {
		return []string{err.Error()}, nil
	}
	return p.vet(ctx, stubs)
}

// vet runs go vet with changes laid over the reference. If go vet fails, its output is returned as the problem.
func (p *prover) vet(ctx context.Context, changes overlay.Files) ([]string, error) {
	mounted, err := overlay.Mount(p.root, changes)
	if err != nil {
		return nil, err
	}
	defer mounted.Close()
	cmd := exec.CommandContext(ctx, "go", append([]string{"vet", mounted.Flag(), "-trimpath"}, p.patterns()...)...)
	cmd.Dir = p.root
	output, err := cmd.CombinedOutput()
	var failed *exec.ExitError
	switch {
	case err == nil:
		return nil, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.As(err, &failed):
		return []string{"go vet:\n" + strings.TrimSpace(mounted.Origin(string(output)))}, nil
	}
	return nil, fmt.Errorf("run go vet: %w", err)
}

// patterns returns the packages that stubs can break. Within labs these are only the graded tests.
func (p *prover) patterns() []string {
	var patterns []string
	for name := range p.Reference {
		top, rest, below := strings.Cut(name, "/")
		if !below || !strings.HasSuffix(name, ".go") {
			continue
		}
		pattern := "./" + top + "/..."
		if top == "labs" {
			if !strings.HasPrefix(rest, "tests/") {
				continue
			}
			pattern = "./labs/tests/..."
		}
		if !slices.Contains(patterns, pattern) {
			patterns = append(patterns, pattern)
		}
	}
	slices.Sort(patterns)
	return patterns
}

// checkRed runs the stage's tests with stubs for its functions. The other stages are the reference's, as when a learner's
// code is graded.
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

// missesOnlyBudgets returns what is wrong with a result of the slow version of an optimization, or "".
func missesOnlyBudgets(s course.Stage, t grade.TestResult) string {
	if !slices.ContainsFunc(s.Tests, func(row course.Test) bool { return row.Name == t.Test && row.Budget }) {
		return passes(t)
	}
	if t.Outcome != grade.Failed || !slices.ContainsFunc(t.Figures, grade.Figure.Missed) {
		return fmt.Sprintf("%s does not report a missed budget: %s (%s)", t.Test, t.Outcome, oneLine(t.Message))
	}
	return ""
}

// firstTest matches the command that runs a single test.
var firstTest = regexp.MustCompile(`--run (\w+)`)

// checkFirst runs the first test that the handout names. Only the functions that the handout names before that test are
// implemented; the rest of the stage is stubs.
func checkFirst(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	blocks, words := parseHandout(string(p.Reference[s.Handout]))
	for _, b := range blocks {
		found := firstTest.FindStringSubmatch(b.text)
		if found == nil || !strings.HasPrefix(b.info, "sh") {
			continue
		}
		rest := s
		rest.Functions = slices.DeleteFunc(slices.Clone(s.Functions), func(f course.Function) bool {
			return slices.ContainsFunc(words, func(w word) bool { return w.line < b.line && w.names(f) })
		})
		if len(rest.Functions) == len(s.Functions) {
			return []string{fmt.Sprintf("%s:%d: no function is named before its first test", s.Handout, b.line)}, nil
		}
		stubs, err := starter.Stubs(p.Reference, rest)
		if err != nil {
			return []string{err.Error()}, nil
		}
		s.Tests = slices.DeleteFunc(slices.Clone(s.Tests), func(t course.Test) bool { return t.Name != found[1] })
		return p.runTests(ctx, stubs, s, passes)
	}
	return []string{s.Handout + " names no first test"}, nil
}

// figureTolerance is the fraction by which the reference may differ from the figure that the board shows for it.
const figureTolerance = 0.03

// checkGreen runs the stage's tests on the reference, and checks that it measures the figures that the budgets state for it.
func checkGreen(ctx context.Context, p *prover, s course.Stage) ([]string, error) {
	return p.runTests(ctx, nil, s, func(t grade.TestResult) string {
		for _, f := range t.Figures {
			if math.Abs(f.Measured-f.Reference) > figureTolerance*f.Reference || f.Measured < f.Limit {
				return fmt.Sprintf("%s: %s: the reference has %v, but the test says %v, with a limit of %v",
					t.Test, f.What, f.Measured, f.Reference, f.Limit)
			}
		}
		return passes(t)
	})
}

func passes(t grade.TestResult) string {
	if t.Outcome != grade.Passed {
		return fmt.Sprintf("%s: %s (%s)", t.Test, t.Outcome, oneLine(t.Message))
	}
	return ""
}

// runTests runs the graded tests of a stage with changes laid over the reference. problem returns what is wrong with a
// result, or "".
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

func oneLine(text string) string { return string(bytes.Join(bytes.Fields([]byte(text)), []byte(" "))) }
