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
		text += fmt.Sprintf(". Your %s keeps these points", t.Stage)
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
		tests := andOthers(first, before-len(rest)-1)
		fmt.Fprintf(&b, "\n%s, %s:\n  %s\n", s.Stage.ID, tests, BlameText(first))
		fmt.Fprintf(&b, "  look for it there   make project%s    (its own tests may miss it)\n",
			first.Blame.Stage)
		fmt.Fprintf(&b, "  or skip that stage  make solution STAGE=%s\n", first.Blame.Stage)
	}
	return b.String() + ownFailures(s)
}

// ownFailures returns a paragraph about the points that a stage loses by itself, if it also keeps
// points that an earlier stage would have cost it. Otherwise the reader would take the earlier
// stage for the only cause.
func ownFailures(s grade.StageResult) string {
	var own []grade.TestResult
	lost := 0
	for _, t := range s.Tests {
		if hasFailed(t) && !isBlamed(t) {
			own = append(own, t)
			lost += t.MaxPoints
		}
	}
	keepsPoints := func(t grade.TestResult) bool { return isBlamed(t) && !t.Blame.Shared && t.Points > 0 }
	if len(own) == 0 || !slices.ContainsFunc(s.Tests, keepsPoints) {
		return ""
	}
	first := MostTelling(own)
	text := fmt.Sprintf("\n%s, %s:\n  Another mistake costs your %[1]s %[3]s.\n",
		s.Stage.ID, andOthers(first, len(own)-1), plural(lost, "point"))
	if strings.HasPrefix(first.Message, grade.FailsAlone) { // nothing else shows this failure
		headline, _, _ := strings.Cut(first.Message, "\n")
		text += "  " + Cut(headline, maxColumns) + "\n"
	}
	return text
}

// andOthers returns a test's name, followed by the number of other tests, if there are any.
func andOthers(t grade.TestResult, others int) string {
	if others == 0 {
		return t.Test
	}
	return t.Test + " and " + plural(others, "more test")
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
