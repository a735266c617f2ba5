// Failures that share a rule, a panic or a headline probably share a mistake. A list of these
// groups tells the student how many different things are wrong.

package report

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tinykv/internal/screen"
	"tinykv/labs/internal/grade"
)

// maxGroupLines leaves room on a screen of 24 rows for the failure that is shown in full.
const maxGroupLines = 8

// noRuleHeadline begins each failed check that cites no rule, so it doesn't tell them apart.
const noRuleHeadline = "The code does not do what the contracts say."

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
	// mismatch captures the first lines of a check's expected and actual results.
	mismatch = regexp.MustCompile(`(?s)\n *expected: ([^\n]*).*?\n *got: +([^\n]*)`)
	// crashedAt captures the file's name and the line at which a test crashed.
	crashedAt = regexp.MustCompile(`\nat (?:\S+/)?(\S+)`)
)

// symptomOf describes a failure in one line. Failures with the same key form a group.
func symptomOf(t grade.TestResult) (key, symptom string) {
	headline, _, _ := strings.Cut(t.Message, "\n")
	if at := ruleHeadline.FindStringIndex(t.Message); at != nil {
		rule, _, _ := strings.Cut(t.Message[at[0]:], "\n")
		return citedRule(t), rule
	}
	if m := crashedAt.FindStringSubmatch(t.Message); m != nil && t.Outcome == grade.Crashed {
		return m[0], m[1] + ": " + headline
	}
	if m := mismatch.FindStringSubmatch(t.Message); m != nil && headline == noRuleHeadline {
		return details.ReplaceAllString(m[2], ""), "expected " + m[1] + ", got " + m[2]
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

// describeGroups returns the symptom of each group of failures, and below it the group's tests,
// beginning with the one to run. If lines are short, the last groups name only that test.
func describeGroups(failed []grade.TestResult, shown grade.TestResult, columns int) string {
	groups := groupsOf(failed, shown)
	if len(groups) == 1 {
		heading := fmt.Sprintf("  All %d tests fail in this way:\n", len(failed))
		return heading + groups[0].names(shown, margin, columns)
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
		if i > 0 {
			shown = MostTelling(g.tests)
		}
		if i < maxGroupLines-len(groups) {
			text += Cut(margin+g.symptom, columns) + "\n" + g.names(shown, margin+"  ", columns)
		} else {
			text += Cut(margin+shown.Test+": "+g.symptom, columns) + "\n"
		}
	}
	return text
}

// names returns a line with as many of the group's tests as fit, beginning with first.
func (g *group) names(first grade.TestResult, indent string, columns int) string {
	line, left := indent+first.Test, len(g.tests)-1
	for _, t := range g.tests {
		if t.Test == first.Test {
			continue
		}
		if screen.Width(line+" "+t.Test+andMore(left-1)) > columns {
			break
		}
		line += " " + t.Test
		left--
	}
	return line + andMore(left) + "\n"
}

func andMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" and %d more", n)
}
