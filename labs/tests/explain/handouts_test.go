package explain_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"tinykv/labs/course"
)

var (
	ruleInTests   = regexp.MustCompile(`ID: +"(INV-[0-9a-z.]+)"`)
	ruleInHandout = regexp.MustCompile(`(?m)^- \*\*(INV-[0-9a-z.]+)\*\*`)
)

// TestRulesOfTestsAndHandoutsAreTheSame: a learner who sees the number of a rule in a failure finds
// it in the handout, and each rule that a handout states is one that a test can break.
func TestRulesOfTestsAndHandoutsAreTheSame(t *testing.T) {
	stages, err := filepath.Glob("../[0-9]*")
	if err != nil || len(stages) == 0 {
		t.Fatalf("no tests of stages found: %v", err)
	}
	for _, dir := range stages {
		stage := filepath.Base(dir)
		files := filepath.Join(dir, "*_test.go")
		if s, _ := course.ByID(stage); s.SuiteDir != "" {
			files = filepath.Join("../../..", s.SuiteDir, "*.go")
		}
		tests := rules(t, files, ruleInTests)
		handout := rules(t, "../../handouts/"+stage+".md", ruleInHandout)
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

// rules returns the ids of rules in the files that a glob pattern names.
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
