// Tests of the machine-readable formats: JSON, JUnit XML, and Gradescope's results.json.

package report_test

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
	"tinykv/labs/internal/report"
)

// sample returns a report with every outcome, a stage that does not compile, a hidden stage, and
// text that needs quoting. Its nine tests earn 12 of 29 points.
func sample() *grade.Report {
	result := func(stage, test string, maxPoints int, o grade.Outcome, message string) grade.TestResult {
		r := grade.TestResult{
			Stage:       stage,
			Test:        test,
			MaxPoints:   maxPoints,
			Outcome:     o,
			Message:     message,
			Duration:    120 * time.Millisecond,
			Replay:      "make project" + stage + " RUN=" + test,
			PlainReplay: "go test -count=1 -run '^" + test + "$' ./labs/tests/" + stage,
			Output:      message + "\n<&>]]>\x00 “ü”",
		}
		if o == grade.Passed {
			r.Points = maxPoints
		}
		return r
	}
	stub := result("1a", "TestHole", 2, grade.NotImplemented,
		"not implemented: Engine.Write in kv/engine/badger/write.go")
	stub.Unimplemented = []string{"Engine.Write in kv/engine/badger/write.go"}
	failed := result("1a", "TestWrong", 4, grade.Failed, "got <nil> & 3\nwant 4\nat labs/tests/1a/get_test.go:12")
	failed.TestReplays = []string{"make project1a RUN=TestWrong SEED=7"}
	return &grade.Report{
		Duration: 3 * time.Second, Interrupted: true, Notices: []string{"not used: go.mod"},
		Stages: []grade.StageResult{
			{Stage: course.Stage{ID: "1a", Title: "The engine", Project: 1}, Hang: "at x.go:3",
				Unimplemented: []string{
					"Engine.Get in kv/engine/badger/read.go",
					"Engine.Write in kv/engine/badger/write.go",
				},
				Tests: []grade.TestResult{
					result("1a", "TestRight", 5, grade.Passed, ""), failed, stub,
					result("1a", "TestLate", 1, grade.TimedOut, "still running after 10s, so it was stopped"),
					result("1a", "TestBoom", 1, grade.Crashed, "panic: boom"),
					result("1a", "TestAsleep", 0, grade.NeverBegan,
						"not run: the program hangs before any test begins"),
					result("1a", "TestNever", 3, grade.NotRun,
						"the run was interrupted before this test's result was known"),
				}},
			{Stage: course.Stage{ID: "1b", Title: "The raw service", Project: 1},
				BuildError: "kv/raw/get.go:3:1: syntax error <here>",
				Tests: []grade.TestResult{
					result("1b", "TestGet", 6, grade.NotBuilt, "the stage's tests do not compile"),
				}},
			{Stage: course.Stage{ID: "midterm/1a", Title: "hidden tests for 1a"}, Hidden: true,
				Tests: []grade.TestResult{result("midterm/1a", "TestUnseen", 7, grade.Passed, "")}},
		},
	}
}

// validate checks a document against one of report.Schemas.
func validate(t *testing.T, name, doc string) error {
	t.Helper()
	data, err := report.Schemas.ReadFile("schema/" + name)
	require.NoError(t, err)
	schema, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	require.NoError(t, err)
	c := jsonschema.NewCompiler()
	require.NoError(t, c.AddResource("tinykv:labs/"+name, schema))
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(doc))
	require.NoError(t, err)
	return c.MustCompile("tinykv:labs/" + name).Validate(value)
}

// text returns the report in the format that write produces.
func text(t *testing.T, write func(io.Writer, *grade.Report) error, r *grade.Report) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, write(&b, r))
	return b.String()
}

func TestJSONMatchesItsSchema(t *testing.T) {
	for _, c := range []struct {
		schema, required string // the schema's file name, and a field that it requires
		write            func(io.Writer, *grade.Report) error
	}{
		{"report.schema.json", `"outcome"`, report.JSON},
		{"gradescope.schema.json", `"visibility"`, report.Gradescope},
	} {
		assert.NoError(t, validate(t, c.schema, text(t, c.write, sample())))
		assert.NoError(t, validate(t, c.schema, text(t, c.write, &grade.Report{})))

		// The schema must reject a document with a renamed field.
		broken := strings.Replace(text(t, c.write, sample()), c.required, `"renamed"`, 1)
		assert.Error(t, validate(t, c.schema, broken), c.schema)
	}
}

// junitShape returns the elements and attributes of a JUnit document, as in "testcase/failure" and
// "failure@type".
func junitShape(t *testing.T, doc string) []string {
	var shape []string
	open := []string{""} // stack of enclosing elements
	for d := xml.NewDecoder(strings.NewReader(doc)); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return slices.Compact(slices.Sorted(slices.Values(shape)))
		}
		require.NoError(t, err)
		switch e := token.(type) {
		case xml.StartElement:
			shape = append(shape, open[len(open)-1]+"/"+e.Name.Local)
			for _, a := range e.Attr {
				shape = append(shape, e.Name.Local+"@"+a.Name.Local)
			}
			open = append(open, e.Name.Local)
		case xml.EndElement:
			open = open[:len(open)-1]
		}
	}
}

// knownJUnit is the subset of the JUnit format that CI systems support.
var knownJUnit = strings.Fields(`
	/testsuites testsuites@tests testsuites@failures testsuites@errors testsuites@skipped testsuites@time
	testsuites/testsuite testsuite/properties testsuite/system-out
	testsuite@name testsuite@tests testsuite@failures testsuite@errors testsuite@skipped testsuite@time
	testsuite/testcase testcase@classname testcase@name testcase@time testcase/properties testcase/system-out
	testcase/failure failure@message failure@type testcase/error error@message error@type
	testcase/skipped skipped@message properties/property property@name property@value`)

func TestJUnit(t *testing.T) {
	doc := text(t, report.JUnit, sample())
	assert.ElementsMatch(t, knownJUnit, junitShape(t, doc))
	assert.Contains(t, doc, `<testsuites tests="9" failures="3" errors="3" skipped="1"`)
	assert.Equal(t, 3, strings.Count(doc, "<failure ")) // failed, not implemented, timed out
	assert.Equal(t, 3, strings.Count(doc, "<error "))   // crashed, never began, not built
	assert.Equal(t, 1, strings.Count(doc, "<skipped ")) // not run
	assert.Contains(t, doc, `<failure message="got &lt;nil&gt; &amp; 3&#xA;want 4&#xA;at labs/tests/1a/get_test.go:12"`)
}

func TestWithoutAGradeThereAreNoPoints(t *testing.T) {
	r := &grade.Report{NotGraded: "no space left on device: free up disk space"}
	doc := text(t, report.JSON, r)
	valid := func(doc string) error { return validate(t, "report.schema.json", doc) }
	assert.NoError(t, valid(doc))
	assert.Error(t, valid(strings.Replace(doc, `"points": null`, `"points": 0`, 1)))
	assert.Empty(t, text(t, report.Gradescope, r))
	cases := text(t, report.JUnit, r)
	assert.Subset(t, knownJUnit, junitShape(t, cases))
	assert.Contains(t, cases, r.NotGraded)
	assert.NotContains(t, cases, "points")
}

func TestGradescopeShowsWhyASubmissionWasRefused(t *testing.T) {
	doc := text(t, report.Gradescope, &grade.Report{NotGraded: "it is a RAR file", Refused: true})
	assert.NoError(t, validate(t, "gradescope.schema.json", doc))
	assert.Contains(t, doc, "Not graded: it is a RAR file.")
}

// Each format states the points at several levels, such as the run, its stages and their tests.
// The sum of all these numbers must be a multiple of the run's points.
func TestAllFormatsHaveTheSamePoints(t *testing.T) {
	for _, c := range []struct {
		write   func(io.Writer, *grade.Report) error
		pattern string
		want    int
	}{
		{report.JSON, `"points": (\d+)`, 3 * 12},
		{report.JSON, `"max_points": (\d+)`, 3 * 29},
		{report.Gradescope, `"score": (\d+)`, 2 * 12},
		{report.Gradescope, `"max_score": (\d+)`, 29},
		{report.JUnit, `"points" value="(\d+)`, 2 * 12},
		{report.JUnit, `"max_points" value="(\d+)`, 2 * 29},
		{report.Summary, `all +│ +(\d+)/29`, 12},
		{report.Summary, `(\d+) of 29 points`, 12},
	} {
		sum := 0
		for _, match := range regexp.MustCompile(c.pattern).FindAllStringSubmatch(text(t, c.write, sample()), -1) {
			n, _ := strconv.Atoi(match[1])
			sum += n
		}
		assert.Equal(t, c.want, sum, c.pattern)
	}
}

func TestGradescopeHidesHiddenPacks(t *testing.T) {
	var scope struct {
		Output string
		Tests  []struct{ Name, Visibility, Status string }
	}
	r := sample()
	r.Stages[2].BuildError = "secret_test.go:1:1: no" // in the hidden stage
	require.NoError(t, json.Unmarshal([]byte(text(t, report.Gradescope, r)), &scope))
	for _, test := range scope.Tests {
		want := "visible"
		if strings.HasPrefix(test.Name, "midterm/") {
			want = "hidden"
		}
		assert.Equal(t, want, test.Visibility, test.Name)
	}
	assert.NotContains(t, scope.Output, "secret")
	assert.NotContains(t, scope.Output, "ignored")
	assert.Contains(t, scope.Output, "kv/raw/get.go:3:1: syntax error <here>")
}

func TestGradescopeShowsThatTheVersionsDiffer(t *testing.T) {
	doc := text(t, report.Gradescope, &grade.Report{Notices: []string{"for the instructor", grade.OtherVersion}})
	assert.Contains(t, doc, "another version of the course")
	assert.NotContains(t, doc, "for the instructor")
}
