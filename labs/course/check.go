// Check: the rules that the stage table must follow.

package course

import (
	"fmt"
	"regexp"
	"strconv"
)

var (
	stageID      = regexp.MustCompile(`^[1-9][a-z]+$`)                           // "1a", "2ab"
	testName     = regexp.MustCompile(`^Test[A-Z0-9_]\w*$`)                      // as defined by go test
	functionName = regexp.MustCompile(`^[\pL_][\pL\pN_]*(\.[\pL_][\pL\pN_]*)?$`) // "Open", "snapshot.Get"
)

// Check returns one line per mistake in the table. It doesn't read any files.
func Check(table []Stage) []string {
	var problems []string
	report := func(s Stage, format string, args ...any) {
		problems = append(problems, "stage "+s.ID+": "+fmt.Sprintf(format, args...))
	}
	seen := map[string]bool{}
	stageOfFile := map[string]string{}
	last := "" // the id of the previous stage
	for _, s := range table {
		if !stageID.MatchString(s.ID) {
			report(s, "id %q is not a digit followed by lowercase letters", s.ID)
		} else if s.ID[:1] != strconv.Itoa(s.Project) {
			report(s, "the id does not begin with the project number, %d", s.Project)
		}
		if seen[s.ID] {
			report(s, "is in the table twice")
		} else if s.ID < last {
			report(s, "comes after %s", last)
		}
		seen[s.ID] = true
		last = s.ID
		if s.Title == "" || s.Handout == "" || s.TestDir == "" {
			report(s, "is missing a title, a handout or a test directory")
		}
		checkFunctions(s, report)
		for _, file := range s.Files() {
			if other, taken := stageOfFile[file]; taken {
				report(s, "%s also has functions from stage %s: a file must belong to one stage", file, other)
			}
			stageOfFile[file] = s.ID
		}
		checkTests(s, report)
		if s.IsOptimization() {
			checkOptimization(s, Before(table, s.ID), report)
		}
	}
	return problems
}

// checkOptimization checks a stage in which the student speeds up slow functions. earlier holds the
// preceding stages.
func checkOptimization(s Stage, earlier []Stage, report func(Stage, string, ...any)) {
	for _, f := range s.Functions {
		if _, ok := s.Slow[f.Name]; !ok {
			report(s, "function %s has no slow version", f.Name)
		}
	}
	budgets := 0 // points for the tests that measure a cost
	for _, t := range s.Tests {
		if t.Budget {
			budgets += t.Points
		}
		_, repeatsEarlier := t.Repeated(earlier)
		if t.Repeats != "" && !repeatsEarlier {
			report(s, "test %s repeats %s, which is not an earlier stage", t.Name, t.Repeats)
		}
	}
	if 2*budgets != s.Points() {
		report(s, "the budgets are worth %d of %d points instead of half", budgets, s.Points())
	}
}

func checkFunctions(s Stage, report func(Stage, string, ...any)) {
	if len(s.Functions) == 0 {
		report(s, "has no functions to implement")
	}
	seen := map[string]bool{}
	for _, f := range s.Functions {
		if seen[f.Name] {
			report(s, "function %s is in the table twice", f.Name)
		}
		seen[f.Name] = true
		if f.File == "" || !functionName.MatchString(f.Name) {
			report(s, "%q in %q is not a function in a file", f.Name, f.File)
		}
	}
}

func checkTests(s Stage, report func(Stage, string, ...any)) {
	if len(s.Tests) == 0 {
		report(s, "has no tests")
	}
	names := map[string]bool{}
	for _, t := range s.Tests {
		if names[t.Name] {
			report(s, "test %s is in the table twice", t.Name)
		}
		names[t.Name] = true
		if !testName.MatchString(t.Name) {
			report(s, "%q is not a valid test name", t.Name)
		}
		if t.Points < 1 {
			report(s, "test %s is worth %d points: the minimum is 1", t.Name, t.Points)
		}
		if t.TimeoutSeconds < 0 {
			report(s, "test %s has a negative timeout", t.Name)
		}
	}
}
