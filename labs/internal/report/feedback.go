// The feedback file, which an instructor can send to the student as it is.

package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"tinykv/internal/screen"
	"tinykv/labs/internal/grade"
)

const (
	// feedbackFailures is how many of a stage's failures are shown in full. One mistake often makes
	// dozens of tests fail.
	feedbackFailures = 2
	// feedbackLines limits each failure's message. The replay command shows the rest.
	feedbackLines = 40
	// feedbackColumns is the width for prose. Replay commands stay whole, so that they can be
	// copied.
	feedbackColumns = 80
)

// Feedback writes the results of the visible tests as plain text. It says nothing about hidden
// tests, not even through a total, and it omits the notices that are meant for the instructor.
func Feedback(w io.Writer, r *grade.Report) error {
	var b strings.Builder
	switch {
	case r.Refused:
		b.WriteString(screen.Fit("Your submission was not graded: "+r.NotGraded+".\n", feedbackColumns))
	case r.NotGraded != "": // the reason may describe the instructor's machine or a hidden pack
		b.WriteString("Your submission has not been graded yet, because the grader could not finish.\n")
	default:
		visible := &grade.Report{
			Stages: slices.DeleteFunc(slices.Clone(r.Stages), func(s grade.StageResult) bool { return s.Hidden }),
		}
		fmt.Fprintf(&b, "Your submission earns %d of %d points in these stages.\n\n",
			visible.Points(), visible.MaxPoints())
		for _, s := range visible.Stages {
			fmt.Fprintf(&b, "  %-4s %3d/%d  %s\n", s.Stage.ID, s.Points(), s.MaxPoints(), s.Stage.Title)
		}
		if slices.Contains(r.Notices, grade.OtherVersion) { // the student may have to act on this one
			b.WriteString(screen.Fit("\nNote: "+grade.OtherVersion+".\n", feedbackColumns))
		}
		if slices.ContainsFunc(visible.Stages, grade.StageResult.IsCutShort) {
			b.WriteString("\nNote: grading reached its time limit. Tests that did not run earned nothing.\n")
		}
		for _, s := range visible.Stages {
			stageFeedback(&b, s)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// stageFeedback describes the tests in a stage that did not pass.
func stageFeedback(b *strings.Builder, s grade.StageResult) {
	if s.Passed() && len(s.Notices) == 0 {
		return
	}
	fmt.Fprintf(b, "\nStage %s: %s\n", s.Stage.ID, s.Stage.Title)
	section := func(heading, text string) {
		fmt.Fprintf(b, "\n  %s\n%s%s\n", heading, margin, strings.ReplaceAll(text, "\n", "\n"+margin))
	}
	fit := func(text string) string { return screen.Fit(text, feedbackColumns-len(margin)) }
	for _, notice := range s.Notices {
		section("Note:", fit(notice))
	}
	if hasStubs(s) {
		section("These functions are not implemented:", strings.Join(s.Unimplemented, "\n"))
	}
	if s.BuildError != "" {
		section("The stage does not compile:", s.BuildError+"\nagain: make project"+s.Stage.ID)
	}
	rest := slices.DeleteFunc(slices.Clone(s.Tests), func(t grade.TestResult) bool {
		isExplained := t.Outcome == grade.NotImplemented && hasStubs(s) ||
			t.Outcome == grade.NotBuilt && t.Blame.Stage == "" && !strings.HasPrefix(t.Message, grade.FailsAlone)
		return isExplained || t.Outcome == grade.Passed && !t.Withheld
	})
	for range min(feedbackFailures, len(rest)) {
		t := MostTelling(rest)
		rest = slices.DeleteFunc(rest, func(other grade.TestResult) bool { return other.Test == t.Test })
		text := fit(Shorten(explained(t), feedbackLines))
		t.PlainReplay = "" // it would work only in the grader's tree
		printReplays(t, func(label, command string) { text += "\n" + label + " " + command })
		section(headingOf(t), text)
	}
	var list []string
	for _, t := range rest {
		list = append(list, headingOf(t))
	}
	if len(list) > 0 {
		section("To see one of the others: "+s.Stage.Command("NAME"), strings.Join(list, "\n"))
	}
}

func headingOf(t grade.TestResult) string {
	outcome := string(t.Outcome)
	if isBlamed(t) {
		outcome += " because of " + t.Blame.Stage
	}
	return fmt.Sprintf("%s: %s, %d of %d points", t.Test, outcome, t.Points, t.MaxPoints)
}
