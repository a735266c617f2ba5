// Checks the rule IDs in the handouts and the graded tests.

package repocheck

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"tinykv/labs/course"
)

var (
	idInTests   = regexp.MustCompile(`ID: +"(INV-[0-9a-z.]+)"`)         // ID: "INV-1a.3"
	idInHandout = regexp.MustCompile(`(?m)^- \*\*(INV-[0-9a-z.]+)\*\*`) // - **INV-1a.3**
)

// A stage's tests and its handout must have the same rules, so that a student who sees a rule ID in
// a failure can find it in the handout, and every rule in a handout appears in a test.
func TestRulesOfTestsAndHandoutsAreTheSame(t *testing.T) {
	t.Chdir(treeRoot)
	stages, err := filepath.Glob(gradedTests + "[0-9]*")
	if err != nil || len(stages) == 0 {
		t.Fatalf("no tests of stages found: %v", err)
	}
	for _, dir := range stages {
		stage := filepath.Base(dir)
		files := filepath.Join(dir, "*_test.go")
		if s, _ := course.ByID(stage); s.SuiteDir != "" {
			files = filepath.Join(s.SuiteDir, "*.go")
		}
		tests := rules(t, files, idInTests)
		handout := rules(t, "labs/handouts/"+stage+".md", idInHandout)
		for id := range tests {
			if !handout[id] {
				t.Errorf("the tests of %s print %s, which its handout does not explain", stage, id)
			}
		}
		for id := range handout {
			if !tests[id] {
				t.Errorf("the handout of %s states %s, which no test of it prints", stage, id)
			}
		}
	}
}

// rules returns the rule IDs in the files matching a glob pattern. The first group of the regular
// expression id captures the ID.
func rules(t *testing.T, files string, id *regexp.Regexp) map[string]bool {
	t.Helper()
	paths, err := filepath.Glob(files)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range id.FindAllStringSubmatch(string(text), -1) {
			found[m[1]] = true
		}
	}
	if len(found) == 0 {
		t.Fatalf("%s: no rules", files)
	}
	return found
}
