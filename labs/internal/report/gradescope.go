// Gradescope's results.json.

package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"tinykv/labs/internal/grade"
)

type gradescopeReport struct {
	Score            float64          `json:"score"`
	ExecutionTime    float64          `json:"execution_time"`
	Output           string           `json:"output"`
	OutputFormat     string           `json:"output_format"`
	Visibility       string           `json:"visibility"`
	StdoutVisibility string           `json:"stdout_visibility"`
	Tests            []gradescopeTest `json:"tests"`
}

type gradescopeTest struct {
	Name         string   `json:"name"`
	NameFormat   string   `json:"name_format"`
	Number       string   `json:"number"`
	Score        float64  `json:"score"`
	MaxScore     float64  `json:"max_score"`
	Status       string   `json:"status"`
	Output       string   `json:"output"`
	OutputFormat string   `json:"output_format"`
	Visibility   string   `json:"visibility"`
	Tags         []string `json:"tags"`
}

// Gradescope writes the report as results.json for Gradescope's autograder
// (gradescope.schema.json). Tests in hidden packs have visibility "hidden", and no other text
// mentions them. The notices are omitted because any hidden test hides the student's total. The
// instructor can find them in the grader's standard output, which is also hidden.
//
// If the machine prevented grading, nothing is written. Gradescope treats the empty file as an
// autograder failure, so the student does not get 0 points for it. A refused submission gets a
// score of 0, because Gradescope shows no message without a score.
func Gradescope(w io.Writer, r *grade.Report) error {
	if r.NotGraded != "" && !r.Refused {
		return nil
	}
	out := gradescopeReport{
		Score:            float64(r.Points()),
		ExecutionTime:    seconds(r.Duration),
		Output:           gradescopeOutput(r),
		OutputFormat:     "text",
		Visibility:       "visible",
		StdoutVisibility: "hidden",
		Tests:            []gradescopeTest{},
	}
	for i, s := range r.Stages {
		visibility := "visible"
		if s.Hidden {
			visibility = "hidden"
		}
		for j, t := range s.Tests {
			out.Tests = append(out.Tests, gradescopeTest{
				Name:         s.Stage.ID + " " + t.Test,
				NameFormat:   "text",
				Number:       fmt.Sprintf("%d.%d", i+1, j+1),
				Score:        float64(t.Points),
				MaxScore:     float64(t.MaxPoints),
				Status:       gradescopeStatus(t),
				Output:       gradescopeTestOutput(t),
				OutputFormat: "text",
				Visibility:   visibility,
				Tags:         []string{s.Stage.ID, string(t.Outcome)},
			})
		}
	}
	return encode(w, out)
}

func gradescopeStatus(t grade.TestResult) string {
	if t.Outcome == grade.Passed && !t.Withheld || t.Points > 0 {
		return "passed"
	}
	return "failed"
}

// gradescopeOutput returns the text above the tests. Most notices are only for instructors.
func gradescopeOutput(r *grade.Report) string {
	var b strings.Builder
	if r.Refused {
		fmt.Fprintf(&b, "Not graded: %s.\n", r.NotGraded)
	}
	if slices.Contains(r.Notices, grade.OtherVersion) { // the student may have to act on this one
		fmt.Fprintf(&b, "Note: %s.\n", grade.OtherVersion)
	}
	if r.Interrupted {
		b.WriteString("The run was interrupted or cut short by its time limit.\n")
		b.WriteString("Tests that did not run earned nothing.\n")
		b.WriteString("A mistake in one stage may also have cost points in another.\n")
	}
	for _, s := range r.Stages {
		if s.BuildError != "" && !s.Hidden {
			fmt.Fprintf(&b, "Stage %s does not compile:\n%s\n", s.Stage.ID, s.BuildError)
		}
		if s.Hang != "" && !s.Hidden {
			fmt.Fprintf(&b, "Stage %s never gets to a test:\n%s\n", s.Stage.ID, s.Hang)
		}
	}
	return b.String()
}

func gradescopeTestOutput(t grade.TestResult) string {
	if t.Outcome == grade.Passed {
		return t.Message
	}
	text := explained(t)
	if t.Replay != "" {
		text += "\nRun it again: " + t.Replay
	}
	return text
}
