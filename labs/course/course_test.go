package course

import (
	"fmt"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// stagesNamed returns a valid table with the given IDs. Each stage has one function and one test.
func stagesNamed(names ...string) []Stage {
	var table []Stage
	for _, n := range names {
		table = append(table, Stage{
			ID: n, Project: int(n[0] - '0'), Title: n, Handout: n, TestDir: n,
			Functions: []Function{{n + ".go", "F" + n}}, Tests: []Test{{Name: "TestF", Points: 2}},
		})
	}
	return table
}

func TestTheTableIsSound(t *testing.T) {
	for _, problem := range Check(Stages()) {
		t.Error(problem)
	}
}

// The handouts say so, and classes weight the stages on that basis.
func TestEachStageHasAHundredPoints(t *testing.T) {
	for _, s := range Stages() {
		assert.Equal(t, 100, s.Points(), "stage %s: a new test takes its points from the others", s.ID)
	}
}

func TestSelectAcceptsIDsAndPrefixes(t *testing.T) {
	table := stagesNamed("1a", "1b", "2aa", "2ab", "2b")
	for words, want := range map[string]string{
		"":         "1a 1b 2aa 2ab 2b",
		"1":        "1a 1b",
		"2a":       "2aa 2ab",
		"2b 1a":    "1a 2b",
		"2ab 2 2b": "2aa 2ab 2b",
	} {
		got, err := SelectFrom(table, strings.Fields(words)...)
		require.NoError(t, err)
		assert.Equal(t, want, strings.Join(ids(got), " "))
	}
	for _, unknown := range []string{"3", "1c", "1aa", "", "project1"} {
		_, err := SelectFrom(table, unknown)
		assert.ErrorContains(t, err, "1a, 1b", "Select(%q)", unknown)
	}
}

func TestBeforeFromAndAfter(t *testing.T) {
	table := stagesNamed("1a", "1b", "2aa")
	names := func(stages []Stage) string { return strings.Join(ids(stages), " ") }
	for _, c := range []struct{ id, before, from, after string }{
		{id: "1a", from: "1a 1b 2aa", after: "1b 2aa"},
		{id: "1b", before: "1a", from: "1b 2aa", after: "2aa"},
		{id: "9", before: "1a 1b 2aa"},
	} {
		assert.Equal(t, c.before, names(Before(table, c.id)), c.id)
		assert.Equal(t, c.from, names(From(table, c.id)), c.id)
		assert.Equal(t, c.after, names(After(table, c.id)), c.id)
	}
}

func TestCheckReportsEachMistake(t *testing.T) {
	require.Nil(t, Check(stagesNamed("1a", "1b")), "a sound table has problems")
	// Each case introduces one mistake into a valid table. Its key is part of the expected message.
	for want, breakIt := range map[string]func([]Stage){
		"stage 1a: is in the table twice": func(s []Stage) { s[1].ID = "1a" },
		"comes after":                     func(s []Stage) { s[0].ID = "1c" },
		"project":                         func(s []Stage) { s[0].Project = 2 },
		"no functions":                    func(s []Stage) { s[0].Functions = nil },
		"one stage":                       func(s []Stage) { s[1].Functions[0].File = s[0].Functions[0].File },
		"not a function":                  func(s []Stage) { s[0].Functions[0].Name = "(*T).F" },
		"no tests":                        func(s []Stage) { s[0].Tests = nil },
		"the minimum is 1":                func(s []Stage) { s[0].Tests[0].Points = 0 },
		"valid test name":                 func(s []Stage) { s[0].Tests[0].Name = "Testf" },
		"negative":                        func(s []Stage) { s[0].Tests[0].TimeoutSeconds = -1 },
		"no slow version":                 func(s []Stage) { s[0].Slow = map[string]string{} },
		"instead of half":                 func(s []Stage) { s[0].Slow = map[string]string{"F1a": ""} },
		"not an earlier": func(s []Stage) {
			s[0].Slow = map[string]string{}
			s[0].Tests[0].Repeats = "1b"
		},
		"is missing a title":               func(s []Stage) { s[0].Title = "" },
		"test TestF is in the table twice": func(s []Stage) { s[0].Tests = append(s[0].Tests, s[0].Tests[0]) },
	} {
		table := stagesNamed("1a", "1b")
		breakIt(table)
		assert.Contains(t, strings.Join(Check(table), "\n"), want)
	}
}

func TestStubPanicMatchesPanicText(t *testing.T) {
	for _, function := range []string{"Open", "snapshot.Get"} {
		output := "=== RUN\npanic: " + PanicText("2ab", function) + " [recovered]\n\ngoroutine 1"
		got := StubPanic.FindString(output)
		assert.Equal(t, PanicText("2ab", function), got, output)
	}
}

func TestPointsAndTimeouts(t *testing.T) {
	s := Stage{Tests: []Test{{Name: "TestA", Points: 2}, {Name: "TestB", Points: 3, TimeoutSeconds: 30}}}
	assert.Equal(t, 5, s.Points())
	assert.Equal(t, 10*time.Second, s.Tests[0].Timeout())
	assert.Equal(t, 30*time.Second, s.Tests[1].Timeout())
}

// A stepwise stage's handout has a table with one row per function: its name, its file, and the
// test that passes once it is written. That table must match the stage.
func TestStepwiseStagesPairFunctionsAndTestsAsTheirHandoutsDo(t *testing.T) {
	for _, s := range Stages() {
		if !s.Stepwise {
			continue
		}
		handout, err := os.ReadFile("../../" + s.Handout)
		require.NoError(t, err)
		var rows strings.Builder
		for i, f := range s.Functions {
			fmt.Fprintf(&rows, "| `%s` | `%s` | `%s` |\n", f.Name, path.Base(f.File), s.Tests[i].Name)
		}
		assert.Contains(t, string(handout), rows.String())
	}
}
