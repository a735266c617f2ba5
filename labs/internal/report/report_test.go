// Tests of the machine-readable formats: JSON, JUnit XML, and Gradescope's results.json.

package report_test

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"io"
	"regexp"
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

// schema compiles one of report.Schemas.
func schema(t *testing.T, name string) *jsonschema.Schema {
	t.Helper()
	data, err := report.Schemas.ReadFile("schema/" + name)
	require.NoError(t, err)
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	require.NoError(t, err)
	c := jsonschema.NewCompiler()
	require.NoError(t, c.AddResource("tinykv:labs/"+name, doc))
	s, err := c.Compile("tinykv:labs/" + name)
	require.NoError(t, err)
	return s
}

// text returns the report in the format that write produces.
func text(t *testing.T, write func(io.Writer, *grade.Report) error, r *grade.Report) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, write(&b, r))
	return b.String()
}

func TestJSONMatchesItsSchema(t *testing.T) {
	empty := &grade.Report{}
	for _, c := range []struct {
		schema, required string // the schema's file name, and a field that it requires
		write            func(io.Writer, *grade.Report) error
	}{
		{"report.schema.json", `"outcome"`, report.JSON},
		{"gradescope.schema.json", `"visibility"`, report.Gradescope},
	} {
		s := schema(t, c.schema)
		for _, r := range []*grade.Report{sample(), empty} {
			doc := text(t, c.write, r)
			value, err := jsonschema.UnmarshalJSON(strings.NewReader(doc))
			if err == nil {
				err = s.Validate(value)
			}
			assert.NoError(t, err, c.schema)
		}

		// The schema must reject a document with a renamed field.
		broken := strings.Replace(text(t, c.write, sample()), c.required, `"renamed"`, 1)
		value, err := jsonschema.UnmarshalJSON(strings.NewReader(broken))
		require.NoError(t, err, c.schema)
		assert.Error(t, s.Validate(value), c.schema)
	}
}

// junit is the subset of the JUnit format that CI systems support.
type junit struct {
	Tests    int `xml:"tests,attr"`
	Failures int `xml:"failures,attr"`
	Errors   int `xml:"errors,attr"`
	Skipped  int `xml:"skipped,attr"`
	Suites   []struct {
		Name       string     `xml:"name,attr"`
		Properties []property `xml:"properties>property"`
		Cases      []struct {
			Name       string     `xml:"name,attr"`
			Properties []property `xml:"properties>property"`
			Failure    *problem   `xml:"failure"`
			Error      *problem   `xml:"error"`
			Skipped    *problem   `xml:"skipped"`
		} `xml:"testcase"`
	} `xml:"testsuite"`
}

type property struct {
	Name  string `xml:"name,attr"`
	Value string `xml:"value,attr"`
}

type problem struct {
	Message string `xml:"message,attr"`
	Type    string `xml:"type,attr"`
}

// junitNames maps each element to its allowed parents and attributes. The parent "" is the
// document.
var junitNames = map[string]struct {
	parents    []string
	attributes []string
}{
	"testsuites": {[]string{""}, []string{"tests", "failures", "errors", "skipped", "time"}},
	"testsuite":  {[]string{"testsuites"}, []string{"name", "tests", "failures", "errors", "skipped", "time"}},
	"properties": {[]string{"testsuite", "testcase"}, nil},
	"property":   {[]string{"properties"}, []string{"name", "value"}},
	"testcase":   {[]string{"testsuite"}, []string{"classname", "name", "time"}},
	"failure":    {[]string{"testcase"}, []string{"message", "type"}},
	"error":      {[]string{"testcase"}, []string{"message", "type"}},
	"skipped":    {[]string{"testcase"}, []string{"message"}},
	"system-out": {[]string{"testcase", "testsuite"}, nil},
}

// checkJUnitNames checks that the document has only the elements and attributes in junitNames.
func checkJUnitNames(t *testing.T, doc string) {
	t.Helper()
	d := xml.NewDecoder(strings.NewReader(doc))
	open := []string{""} // stack of enclosing elements
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return
		}
		require.NoError(t, err)
		switch e := token.(type) {
		case xml.StartElement:
			rule, known := junitNames[e.Name.Local]
			require.True(t, known, "element %s", e.Name.Local)
			assert.Contains(t, rule.parents, open[len(open)-1], "element %s", e.Name.Local)
			for _, a := range e.Attr {
				assert.Contains(t, rule.attributes, a.Name.Local)
			}
			open = append(open, e.Name.Local)
		case xml.EndElement:
			open = open[:len(open)-1]
		}
	}
}

func TestJUnit(t *testing.T) {
	doc := text(t, report.JUnit, sample())
	checkJUnitNames(t, doc)
	var j junit
	require.NoError(t, xml.Unmarshal([]byte(doc), &j))
	assert.Equal(t, 9, j.Tests)
	assert.Equal(t, 3, j.Failures) // failed, not implemented, timed out
	assert.Equal(t, 3, j.Errors)   // crashed, never began, not built
	assert.Equal(t, 1, j.Skipped)  // not run
	wrong := j.Suites[0].Cases[1]
	require.NotNil(t, wrong.Failure)
	assert.Equal(t, "got <nil> & 3\nwant 4\nat labs/tests/1a/get_test.go:12", wrong.Failure.Message)
	right := j.Suites[0].Cases[0]
	assert.Nil(t, right.Failure)
	assert.Nil(t, right.Error)
	assert.Nil(t, right.Skipped)
}

func TestWithoutAGradeThereAreNoPoints(t *testing.T) {
	r := &grade.Report{NotGraded: "no space left on device: free up disk space"}
	doc := text(t, report.JSON, r)
	valid := func(doc string) error {
		value, err := jsonschema.UnmarshalJSON(strings.NewReader(doc))
		require.NoError(t, err)
		return schema(t, "report.schema.json").Validate(value)
	}
	assert.NoError(t, valid(doc))
	assert.Error(t, valid(strings.Replace(doc, `"points": null`, `"points": 0`, 1)))
	assert.Empty(t, text(t, report.Gradescope, r))
	cases := text(t, report.JUnit, r)
	checkJUnitNames(t, cases)
	assert.Contains(t, cases, r.NotGraded)
	assert.NotContains(t, cases, "points")
}

func TestGradescopeShowsWhyASubmissionWasRefused(t *testing.T) {
	doc := text(t, report.Gradescope, &grade.Report{NotGraded: "it is a RAR file", Refused: true})
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(doc))
	require.NoError(t, err)
	assert.NoError(t, schema(t, "gradescope.schema.json").Validate(value))
	assert.Contains(t, doc, "Not graded: it is a RAR file.")
}

// score holds the points that a format reports, or a sum of them.
type score struct{ earned, possible float64 }

// The test reads the total that each format reports and adds up the points for that format's tests.
// All these numbers must agree.
func TestAllFormatsHaveTheSamePoints(t *testing.T) {
	r := sample()
	sums := map[string]score{}
	var ours struct {
		Points    float64
		MaxPoints float64 `json:"max_points"`
		Stages    []struct {
			Tests []struct {
				Points    float64
				MaxPoints float64 `json:"max_points"`
			}
		}
	}
	decode(t, text(t, report.JSON, r), &ours)
	sums["json, stated"] = score{ours.Points, ours.MaxPoints}
	sum := score{}
	for _, s := range ours.Stages {
		for _, test := range s.Tests {
			sum.earned += test.Points
			sum.possible += test.MaxPoints
		}
	}
	sums["json"] = sum

	var scope struct {
		Score float64
		Tests []struct {
			Score    float64
			MaxScore float64 `json:"max_score"`
		}
	}
	decode(t, text(t, report.Gradescope, r), &scope)
	sum = score{}
	for _, test := range scope.Tests {
		sum.earned += test.Score
		sum.possible += test.MaxScore
	}
	sums["gradescope"] = sum
	sums["gradescope, stated"] = score{scope.Score, sum.possible}

	var j junit
	require.NoError(t, xml.Unmarshal([]byte(text(t, report.JUnit, r)), &j))
	suites, cases := score{}, score{}
	for _, s := range j.Suites {
		suites = add(t, suites, s.Properties)
		for _, c := range s.Cases {
			cases = add(t, cases, c.Properties)
		}
	}
	sums["junit, suites"], sums["junit, cases"] = suites, cases

	summary := text(t, report.Summary, r)
	for name, pattern := range map[string]string{"board": `all +│ +(\d+)/(\d+)`, "last line": `(\d+) of (\d+) points`} {
		m := regexp.MustCompile(pattern).FindStringSubmatch(summary)
		require.NotNil(t, m)
		sums[name] = score{number(t, m[1]), number(t, m[2])}
	}
	for name, got := range sums {
		assert.Equal(t, score{12, 29}, got, name)
	}
}

func decode(t *testing.T, doc string, into any) {
	t.Helper()
	err := json.Unmarshal([]byte(doc), into)
	require.NoError(t, err)
}

// add returns sum plus the points in the properties of a JUnit suite or case.
func add(t *testing.T, sum score, properties []property) score {
	t.Helper()
	for _, p := range properties {
		switch p.Name {
		case "points":
			sum.earned += number(t, p.Value)
		case "max_points":
			sum.possible += number(t, p.Value)
		}
	}
	return sum
}

func number(t *testing.T, s string) float64 {
	t.Helper()
	n, err := strconv.ParseFloat(s, 64)
	require.NoError(t, err)
	return n
}

func TestGradescopeHidesHiddenPacks(t *testing.T) {
	var scope struct {
		Output string
		Tests  []struct{ Name, Visibility, Status string }
	}
	r := sample()
	r.Stages[2].BuildError = "secret_test.go:1:1: no" // in the hidden stage
	decode(t, text(t, report.Gradescope, r), &scope)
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
