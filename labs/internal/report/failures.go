// The results of a stage with failures. One mistake makes many tests fail, so the output shows the
// most informative failure in full, and one line for each kind of failure (groups.go).

package report

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

// ScreenLines limits the total output of a failing single-stage run.
const ScreenLines = 60

const (
	// PromptLines is the number of lines after a failed command: make's error and the prompt.
	PromptLines = 2
	// TrailerLines is the number of lines that may follow the summary of a failing run: two next
	// steps, one of which may wrap, plus PromptLines.
	TrailerLines = 3 + PromptLines
	// otherLines is the number of lines a stage prints besides the failure message and the groups:
	// the heading, the counts of passed and unimplemented tests, the failure's row, two commands
	// that reproduce it, and the name of its output file.
	otherLines = 7
)

// hasFailed reports whether a test has a failure to show. Calling a stub doesn't count as one.
func hasFailed(t grade.TestResult) bool {
	return t.Outcome != grade.Passed && t.Outcome != grade.NotImplemented && t.Outcome != grade.NotRun
}

// HasFailure reports whether a stage's output shows a failure.
func HasFailure(s grade.StageResult) bool { return slices.ContainsFunc(s.Tests, hasFailed) }

// failure is the text describing a failed test, or a stage whose tests could not run.
type failure struct {
	stage        course.Stage
	test         string // "" if no test could run
	above, below string // whole lines
	message      string // indented, with no trailing newline
}

func (f failure) String() string { return f.above + f.message + "\n" + f.below }

// printOrKeep prints a failure unless it is the run's first, which [Progress.Summary] prints.
func (p *Progress) printOrKeep(b *strings.Builder, f failure) {
	if p.kept == nil {
		p.kept = &f
	} else {
		b.WriteString(f.String())
	}
}

// printFailures prints a stage's results in at most the given number of lines.
func (p *Progress) printFailures(b *strings.Builder, s course.Stage, results []grade.TestResult, lines int) {
	counts := map[grade.Outcome]int{}
	for _, t := range results {
		counts[t.Outcome]++
	}
	for _, o := range []grade.Outcome{grade.Passed, grade.NotImplemented} {
		if counts[o] > 0 {
			fmt.Fprintf(b, "  %s %s %s\n", p.style.mark(o), plural(counts[o], "test"), o)
		}
	}
	failed := slices.DeleteFunc(slices.Clone(results), func(t grade.TestResult) bool { return !hasFailed(t) })
	if len(failed) == 0 { // the summary lists the stubs
		return
	}

	room := lines - otherLines // for the displayed failure's message
	shown := MostTelling(p.preferred(failed))
	groups := ""
	if len(failed) > 1 {
		for _, t := range failed {
			if t.Test != shown.Test {
				p.save(t)
			}
		}
		fmt.Fprintf(b, "  %s %s failed\n", p.style.mark(grade.Failed), plural(len(failed), "test"))
		groups = describeGroups(failed, shown, screen.Columns(p.w))
		room -= 1 + strings.Count(groups, "\n") // including the count of failed tests
	}
	f := p.failureOf(shown, room)
	f.below += groups
	f.stage = s
	p.printOrKeep(b, f)
}

// preferred returns the failures that ProgressOptions.First selects, or all of them if it selects
// none.
func (p *Progress) preferred(failed []grade.TestResult) []grade.TestResult {
	first := slices.DeleteFunc(slices.Clone(failed), func(t grade.TestResult) bool {
		return p.opts.First == nil || !p.opts.First(t.Stage, t.Test)
	})
	if len(first) == 0 {
		return failed
	}
	return first
}

// MostTelling returns the result a student should look at first. results must be non-empty and in
// the order of the stage's tests.
//
// A hand-written test states what it expects in its own words, so it ranks above a seeded test. The
// earliest hand-written test is the most informative, because a stage's tests progress from single
// calls to whole clusters. But an early test may fail before it gets to what it is testing, and
// then it cites a rule that isn't broken. So a test is preferred if the shortest seeded failure
// cites the same rule. If no hand-written test cites a rule, the result is the shortest failure of
// any test.
//
// One mistake can also interrupt most tests in the same way before they reach any rule. In that
// case, the few that still cite a rule are corner cases, so the result is the first interrupted
// test.
func MostTelling(results []grade.TestResult) grade.TestResult {
	best := rank(slices.MinFunc(results, func(a, b grade.TestResult) int { return cmp.Compare(rank(a), rank(b)) }))
	var candidates, handWritten, seeded []grade.TestResult
	for _, t := range results {
		if rank(t) != best {
			continue
		}
		candidates = append(candidates, t)
		if t.Seeded {
			seeded = append(seeded, t)
		} else if citedRule(t) != "" || crashedInOwnCode(t) {
			handWritten = append(handWritten, t)
		}
	}
	if !slices.ContainsFunc(handWritten, func(t grade.TestResult) bool { return citedRule(t) != "" }) {
		return shortest(candidates)
	}
	if first, found := firstOfMajority(candidates); found && citedRule(first) == "" {
		return first
	}
	if len(seeded) > 0 {
		rule := citedRule(shortest(seeded))
		agrees := func(t grade.TestResult) bool { return rule != "" && citedRule(t) == rule }
		if i := slices.IndexFunc(handWritten, agrees); i >= 0 {
			return handWritten[i]
		}
	}
	return handWritten[0]
}

// crashedInOwnCode reports whether a crash leads to one of the files of the tested stage.
func crashedInOwnCode(t grade.TestResult) bool {
	stage, isKnown := course.ByID(t.Stage)
	isMentioned := func(file string) bool { return strings.Contains(t.Message, file) }
	return t.Outcome == grade.Crashed && (!isKnown || slices.ContainsFunc(stage.Files(), isMentioned))
}

// firstOfMajority returns the first result whose headline is shared by more than half of the
// results.
func firstOfMajority(results []grade.TestResult) (first grade.TestResult, found bool) {
	byHeadline := map[string][]grade.TestResult{}
	for _, t := range results {
		headline, _, _ := strings.Cut(t.Message, "\n")
		byHeadline[headline] = append(byHeadline[headline], t)
		if same := byHeadline[headline]; len(same) > len(results)/2 {
			return same[0], true
		}
	}
	return grade.TestResult{}, false
}

// rank orders the kinds of results. A lower rank is more informative.
func rank(t grade.TestResult) int {
	switch {
	case t.Outcome == grade.Passed || t.Outcome == grade.NotRun:
		return 5
	case t.Outcome == grade.NotImplemented:
		return 4
	case isBlamed(t):
		return 3
	case t.RealTime: // the student may not be able to reproduce this failure
		return 2
	case t.Budget: // it earns nothing until the code is correct
		return 2
	case t.Outcome == grade.TimedOut:
		return 1
	}
	return 0
}

// ruleHeadline matches the headline of a failure that cites a rule. It captures the rule's id.
var ruleHeadline = regexp.MustCompile(`(INV-\w+\.\d+)(?: is broken)?: `)

// citedRule returns the id of the rule that a failure cites, or "".
func citedRule(t grade.TestResult) string {
	if match := ruleHeadline.FindStringSubmatch(t.Message); match != nil {
		return match[1]
	}
	return ""
}

// shortest returns the earliest of the results with the fewest steps.
func shortest(results []grade.TestResult) grade.TestResult {
	return slices.MinFunc(results, func(a, b grade.TestResult) int { return cmp.Compare(length(a), length(b)) })
}

// omitted matches a remark about steps omitted from a message. It captures their count.
var omitted = regexp.MustCompile(`(\d+) (?:earlier steps|more lines|events)\b`)

// length returns the number of lines a failure message would have if it included every step.
func length(t grade.TestResult) int {
	lines := strings.Count(t.Message, "\n")
	if t.Outcome == grade.Crashed {
		const usualLines = 20
		lines = max(lines, usualLines) // a crash message is short only because it hides the steps
	}
	for _, match := range omitted.FindAllStringSubmatch(t.Message, -1) {
		n, _ := strconv.Atoi(match[1]) // the pattern matches only digits
		lines += n
	}
	return lines
}

// Shorten cuts a failure message to at most the given number of lines. It shortens the longest
// parts so that no part pushes out another. The "expected" and "got" parts keep their beginning.
// Any other part also keeps its end, which contains the last steps.
func Shorten(message string, lines int) string {
	const head = 6   // leading lines to keep
	const least = 16 // smaller values of lines are raised to this
	lines = max(lines, least)
	parts := partsOf(message)
	for limit := lines; ; limit-- {
		var folded []string
		for _, part := range parts {
			first := min(head, limit/2)
			if hasLabel(part, resultLabels) {
				first = limit - 1
			}
			folded = append(folded, fold(part, first, limit-first-1)) // one line is for the omitted count
		}
		message = strings.Join(folded, "\n")
		if strings.Count(message, "\n") < lines {
			return message
		}
		if limit == leastLines { // the message has too many parts
			return fold(message, head, lines-head-1)
		}
	}
}
