// The report as JUnit XML, which CI systems display.

package report

import (
	"encoding/xml"
	"io"
	"strconv"
	"strings"

	"tinykv/labs/internal/grade"
)

type junitSuites struct {
	XMLName  xml.Name     `xml:"testsuites"`
	Tests    int          `xml:"tests,attr"`
	Failures int          `xml:"failures,attr"`
	Errors   int          `xml:"errors,attr"`
	Skipped  int          `xml:"skipped,attr"`
	Time     string       `xml:"time,attr"`
	Suites   []junitSuite `xml:"testsuite"`
}

type junitSuite struct {
	Name       string          `xml:"name,attr"`
	Tests      int             `xml:"tests,attr"`
	Failures   int             `xml:"failures,attr"`
	Errors     int             `xml:"errors,attr"`
	Skipped    int             `xml:"skipped,attr"`
	Time       string          `xml:"time,attr"`
	Properties []junitProperty `xml:"properties>property"`
	Cases      []junitCase     `xml:"testcase"`
	Output     string          `xml:"system-out,omitempty"`
}

type junitProperty struct {
	Name  string `xml:"name,attr"`
	Value string `xml:"value,attr"`
}

type junitCase struct {
	Class      string          `xml:"classname,attr"`
	Name       string          `xml:"name,attr"`
	Time       string          `xml:"time,attr"`
	Properties []junitProperty `xml:"properties>property"`
	Failure    *junitProblem   `xml:"failure"`
	Error      *junitProblem   `xml:"error"`
	Skipped    *junitProblem   `xml:"skipped"`
	Output     string          `xml:"system-out,omitempty"`
}

type junitProblem struct {
	Message string `xml:"message,attr"`
	Type    string `xml:"type,attr,omitempty"`
	Text    string `xml:",chardata"`
}

// JUnit writes the report as JUnit XML: one suite per stage and one case per test, with the
// properties points and max_points. Outcomes map to JUnit results as follows:
//
//	failed, not implemented, timed out    failure
//	crashed, never began, not built       error
//	not run                               skipped
//
// If there is no grade, there is one case, which is an error. The notices become the properties and
// output of a final suite, "notes", which has no cases.
func JUnit(w io.Writer, r *grade.Report) error {
	out := junitSuites{Time: junitSeconds(seconds(r.Duration))}
	if r.NotGraded != "" {
		problem := &junitProblem{Message: r.NotGraded, Text: r.NotGraded}
		c := junitCase{Class: "labs", Name: "grade", Time: out.Time, Error: problem}
		out.Tests, out.Errors = 1, 1
		out.Suites = []junitSuite{{Name: "labs", Tests: 1, Errors: 1, Time: out.Time, Cases: []junitCase{c}}}
	}
	for _, s := range r.Stages {
		suite := junitStage(s)
		out.Tests += suite.Tests
		out.Failures += suite.Failures
		out.Errors += suite.Errors
		out.Skipped += suite.Skipped
		out.Suites = append(out.Suites, suite)
	}
	if len(r.Notices) > 0 {
		notes := junitSuite{Name: "notes", Time: junitSeconds(0), Output: strings.Join(r.Notices, "\n")}
		for _, notice := range r.Notices {
			notes.Properties = append(notes.Properties, junitProperty{"note", notice})
		}
		out.Suites = append(out.Suites, notes)
	}

	text, err := xml.MarshalIndent(out, "", "  ")
	if err == nil {
		_, err = io.WriteString(w, xml.Header+string(text)+"\n")
	}
	return err
}

// junitStage returns the suite for a stage, with one case per test.
func junitStage(s grade.StageResult) junitSuite {
	suite := junitSuite{
		Name:       s.Stage.ID,
		Time:       junitSeconds(seconds(s.Duration())),
		Properties: junitPoints(s.Points(), s.MaxPoints()),
	}
	for _, t := range s.Tests {
		c := junitCase{
			Class: "labs." + s.Stage.ID, Name: t.Test, Time: junitSeconds(seconds(t.Duration)),
			Properties: junitPoints(t.Points, t.MaxPoints), Output: t.Output,
		}
		problem := &junitProblem{Message: t.Message, Type: string(t.Outcome), Text: explained(t)}
		suite.Tests++
		switch t.Outcome {
		case grade.Passed:
		case grade.NotRun:
			suite.Skipped++
			c.Skipped = &junitProblem{Message: t.Message}
		case grade.Crashed, grade.NeverBegan:
			suite.Errors++
			c.Error = problem
		case grade.NotBuilt:
			suite.Errors++
			problem.Text = s.BuildError
			c.Error = problem
		default:
			suite.Failures++
			c.Failure = problem
		}
		suite.Cases = append(suite.Cases, c)
	}
	return suite
}

func junitPoints(points, maximum int) []junitProperty {
	return []junitProperty{{"points", strconv.Itoa(points)}, {"max_points", strconv.Itoa(maximum)}}
}

// junitSeconds formats seconds with three decimal places.
func junitSeconds(s float64) string { return strconv.FormatFloat(s, 'f', 3, 64) }
