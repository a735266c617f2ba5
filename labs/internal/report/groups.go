// Failures that share a rule, a panic or a headline probably share a mistake. One line for each
// such group tells the student how many different things are wrong.

package report

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tinykv/labs/internal/grade"
)

// maxGroupLines leaves room on a screen of 24 rows for the failure that is shown in full.
const maxGroupLines = 6

// group is the failures with one symptom.
type group struct {
	key     string
	symptom string
	tests   []grade.TestResult
}

var (
	// details matches what differs between two failures with one cause: numbers and quoted text.
	details = regexp.MustCompile(`\d+|"[^"]*"`)
	// stuckAt captures the function or the position at which a test was stopped.
	stuckAt = regexp.MustCompile(`\nit was (?:in|at) (\S+)`)
)

// symptomOf describes a failure in one line. Failures with the same key form a group.
func symptomOf(t grade.TestResult) (key, symptom string) {
	headline, _, _ := strings.Cut(t.Message, "\n")
	if at := ruleHeadline.FindStringIndex(t.Message); at != nil {
		rule, _, _ := strings.Cut(t.Message[at[0]:], "\n")
		return citedRule(t), rule
	}
	if t.Outcome == grade.TimedOut {
		headline = "timed out"
		if m := stuckAt.FindStringSubmatch(t.Message); m != nil {
			headline += " in " + m[1]
		}
	}
	return details.ReplaceAllString(headline, ""), headline
}

// groupsOf returns the groups of some failures, beginning with that of first.
func groupsOf(failed []grade.TestResult, first grade.TestResult) (groups []*group) {
	find := func(t grade.TestResult) *group {
		key, symptom := symptomOf(t)
		if i := slices.IndexFunc(groups, func(g *group) bool { return g.key == key }); i >= 0 {
			return groups[i]
		}
		groups = append(groups, &group{key: key, symptom: symptom})
		return groups[len(groups)-1]
	}
	find(first)
	for _, t := range failed {
		g := find(t)
		g.tests = append(g.tests, t)
	}
	return groups
}

// describeGroups returns a line for each group of failures. Each line
// names the test to run for that group.
func describeGroups(failed []grade.TestResult, shown grade.TestResult, columns int) string {
	groups := groupsOf(failed, shown)
	if len(groups) == 1 {
		return fmt.Sprintf("  All %d tests fail in this way.\n", len(failed))
	}
	text := fmt.Sprintf("  The tests fail in %d ways. One mistake can cause several; RUN= shows each:\n", len(groups))
	for i, g := range groups {
		if i == maxGroupLines-1 && len(groups) > maxGroupLines {
			var rest []string
			for _, g := range groups[i:] {
				rest = append(rest, cmp.Or(citedRule(g.tests[0]), g.symptom))
			}
			return text + Cut(margin+"and "+strings.Join(rest, ", "), columns) + "\n"
		}
		name := shown.Test
		if i > 0 {
			name = MostTelling(g.tests).Test
		}
		if len(g.tests) > 1 {
			name += fmt.Sprintf(" +%d", len(g.tests)-1)
		}
		text += Cut(margin+name+": "+g.symptom, columns) + "\n"
	}
	return text
}
