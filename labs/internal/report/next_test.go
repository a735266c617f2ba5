// The line that names the next function to write.

package report_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
)

// halfWritten returns the result of a stage in which Put is written but Get and Scan are stubs.
func halfWritten(tests ...grade.TestResult) grade.StageResult {
	return grade.StageResult{
		Stage: course.Stage{
			ID: "1a",
			Functions: []course.Function{
				{File: "a.go", Name: "Put"}, {File: "a.go", Name: "Get"}, {File: "a.go", Name: "Scan"},
			},
			Tests: []course.Test{{Name: "TestPut"}, {Name: "TestGet"}, {Name: "TestScan"}},
		},
		Unimplemented: []string{"Get in a.go", "Scan in a.go"},
		Tests:         tests,
	}
}

func TestNextFunctionOfAStepwiseStageHasItsTest(t *testing.T) {
	s := halfWritten(grade.TestResult{Test: "TestPut", Outcome: grade.Passed})
	s.Stage.Stepwise = true
	assert.Equal(t, "next: write Get, then run make project1a RUN=TestGet", report.NextFunction(s))
}

// The test stopped at Get, but it may need Scan too.
func TestNextFunctionOfAnotherStageHasTheWholeStage(t *testing.T) {
	s := halfWritten(
		grade.TestResult{Test: "TestGet", Outcome: grade.NotImplemented, Unimplemented: []string{"Get in a.go"}},
	)
	assert.Equal(t, "next: write Get, then run make project1a", report.NextFunction(s))
}

func TestNextFunctionIsTheOneThatTheSelectedTestNeeds(t *testing.T) {
	s := halfWritten(
		grade.TestResult{Test: "TestScan", Outcome: grade.NotImplemented, Unimplemented: []string{"Scan in a.go"}},
	)
	assert.Equal(t, "next: write Scan, then run make project1a", report.NextFunction(s))
}

func TestNoNextFunctionAfterAFailure(t *testing.T) {
	assert.Empty(t, report.NextFunction(halfWritten(grade.TestResult{Test: "TestPut", Outcome: grade.Failed})))
}

func TestNoNextFunctionWithoutStubs(t *testing.T) {
	s := halfWritten()
	s.Unimplemented = nil
	assert.Empty(t, report.NextFunction(s))
}

func TestStubsPanicThatNoTestReachesIsExplained(t *testing.T) {
	summary := func(passed ...string) string {
		s := halfWritten()
		for _, name := range passed {
			s.Tests = append(s.Tests, grade.TestResult{Test: name, Outcome: grade.Passed})
		}
		return text(t, report.Summary, &grade.Report{Stages: []grade.StageResult{s}})
	}
	assert.Contains(t, summary("TestPut", "TestGet", "TestScan"), "still has a stub's panic")
	assert.NotContains(t, summary("TestPut"), "panic", "the other tests may need the stubs")
}
