// What a report says when an earlier stage makes tests fail.

package report

import (
	"fmt"
	"slices"
	"strings"

	"tinykv/labs/internal/grade"
)

func isBlamed(t grade.TestResult) bool { return t.Blame.Stage != "" }

// BlameText returns a sentence about the stage that makes a test fail.
func BlameText(t grade.TestResult) string {
	if t.Blame.Shared {
		return fmt.Sprintf("The bug is in your %s or %s: each passes if the other comes from the reference.",
			t.Stage, t.Blame.Stage)
	}
	text := "The bug is in your stage " + t.Blame.Stage
	if t.Blame.OrEarlier {
		text += ", or in an earlier one that fails only together with it"
	}
	if t.Points > 0 {
		text += fmt.Sprintf(". Your %s passes without it and keeps these points", t.Stage)
	}
	return text + "."
}

// explained returns a test's message, preceded by a line about the stage at fault, if any.
func explained(t grade.TestResult) string {
	if !isBlamed(t) {
		return t.Message
	}
	return BlameText(t) + "\n" + t.Message
}

// Blames returns a paragraph for each earlier stage that makes tests in s fail, explaining how to
// proceed. As long as s has failures of its own, shared blame is omitted, because those failures
// are its likely cause.
func Blames(s grade.StageResult) string {
	var b strings.Builder
	isWrong := slices.ContainsFunc(s.Tests, func(t grade.TestResult) bool { return hasFailed(t) && !isBlamed(t) })
	rest := slices.DeleteFunc(slices.Clone(s.Tests), func(t grade.TestResult) bool {
		return !isBlamed(t) || t.Blame.Shared && isWrong
	})
	for len(rest) > 0 {
		first := MostTelling(rest)
		before := len(rest)
		rest = slices.DeleteFunc(rest, func(t grade.TestResult) bool { return BlameText(t) == BlameText(first) })
		tests := first.Test
		if others := before - len(rest) - 1; others > 0 {
			tests += " and " + plural(others, "more test")
		}
		fmt.Fprintf(&b, "\n%s, %s:\n  %s\n", s.Stage.ID, tests, BlameText(first))
		fmt.Fprintf(&b, "  look for it there   make project%s    (its own tests may miss it)\n",
			first.Blame.Stage)
		fmt.Fprintf(&b, "  or skip that stage  make solution STAGE=%s\n", first.Blame.Stage)
	}
	return b.String()
}

// blamedState returns the state of a stage whose failures all come from earlier stages, or "".
func blamedState(s grade.StageResult) string {
	var stages []string
	for _, t := range s.Tests {
		switch {
		case t.Outcome == grade.Passed:
		case t.Points == 0 || !isBlamed(t):
			return ""
		case !slices.Contains(stages, t.Blame.Stage):
			stages = append(stages, t.Blame.Stage)
		}
	}
	if len(stages) == 0 {
		return ""
	}
	return "a mistake in " + strings.Join(stages, ", ")
}
