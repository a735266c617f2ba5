// The results of a stage with failures. One mistake fails many tests, so the output shows the most
// telling failure whole, and the others by name.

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

// ScreenLines limits the whole output of a failing run of one stage.
const ScreenLines = 60

const (
	// PromptLines counts the lines that follow a command that fails: make's error, and the prompt.
	PromptLines = 2
	// TrailerLines counts the lines that may follow the summary of a failing run: two next steps,
	// of which one may be wrapped, and the PromptLines.
	TrailerLines = 3 + PromptLines
	// otherLines counts what a stage prints besides the failure's message and the names of the
	// other failed tests: the heading, the numbers of passed and of unimplemented tests, the
	// failure's row, two commands that repeat it, and the name of the file with its output.
	otherLines = 7
	// namesLines bounds the list of the other failed tests.
	namesLines = 3
)

// hasFailed reports whether a test has a failure to show. A call of a stub is no such failure.
func hasFailed(t grade.TestResult) bool {
	return t.Outcome != grade.Passed && t.Outcome != grade.NotImplemented && t.Outcome != grade.NotRun
}

// HasFailure reports whether the output of a stage shows a failure.
func HasFailure(s grade.StageResult) bool { return slices.ContainsFunc(s.Tests, hasFailed) }

// failure is the text about a failed test, or about a stage whose tests could not run.
type failure struct {
	stage        course.Stage
	above, below string // whole lines
	message      string // indented, and without a final line break
}

func (f failure) String() string { return f.above + f.message + "\n" + f.below }

// printOrKeep prints a failure, unless it is the first of the run: [Progress.Summary] prints that.
func (p *Progress) printOrKeep(b *strings.Builder, f failure) {
	if p.kept == nil {
		p.kept = &f
	} else {
		b.WriteString(f.String())
	}
}

// printFailures prints the results of a stage in at most the given number of lines.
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

	room := lines - otherLines // for the message of the failure that is shown
	shown := MostTelling(p.preferred(failed))
	if len(failed) > 1 {
		room -= 1 + namesLines // with their heading
		var names []string
		for _, t := range failed {
			if t.Test != shown.Test {
				p.save(t)
			}
			names = append(names, t.Test)
		}
		fmt.Fprintf(b, "  %s %s failed, perhaps for the same reason:\n", p.style.mark(grade.Failed),
			plural(len(names), "test"))
		p.printNames(b, names)
	}
	f := p.failureOf(shown, room)
	f.stage = s
	p.printOrKeep(b, f)
}

// preferred returns the failures that ProgressOptions.First selects, or all if it selects none.
func (p *Progress) preferred(failed []grade.TestResult) []grade.TestResult {
	first := slices.DeleteFunc(slices.Clone(failed), func(t grade.TestResult) bool {
		return p.opts.First == nil || !p.opts.First(t.Stage, t.Test)
	})
	if len(first) == 0 {
		return failed
	}
	return first
}

// MostTelling returns the result at which a student should look first. results must be in the order
// of the stage's tests, and must not be empty.
//
// A hand-written test says in its own words what it expects, so it comes before a seeded test. Of
// those tests the earliest tells most, because the tests of a stage go from single calls to whole
// clusters. But an early test may fail on its way to its own subject, and then cites a rule that
// holds. So a test is preferred if the shortest seeded failure cites the same rule. If no
// hand-written test cites a rule, the result is the shortest failure of any test.
//
// One mistake can also interrupt most tests in the same way, before they reach any rule. The few
// that still cite a rule are then corner cases, so the result is the first interrupted test.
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
		} else if citedRule(t) != "" || t.Outcome == grade.Crashed {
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

// firstOfMajority returns the first result with a headline that more than half of the results have.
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

// rank orders the kinds of results. A lower rank tells more.
func rank(t grade.TestResult) int {
	switch {
	case t.Outcome == grade.Passed || t.Outcome == grade.NotRun:
		return 5
	case t.Outcome == grade.NotImplemented:
		return 4
	case isBlamed(t):
		return 3
	case t.RealTime: // the student may not be able to repeat this failure
		return 2
	case t.Budget: // it earns nothing before the code is correct
		return 2
	case t.Outcome == grade.TimedOut:
		return 1
	}
	return 0
}

// ruleHeadline matches the headline of a failure that cites a rule. Its group is the rule's id.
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

// omitted matches a remark about the steps that a message leaves out. Its group is their number.
var omitted = regexp.MustCompile(`(\d+) (?:earlier steps|more lines|events)\b`)

// length returns the number of lines that a failure's message would have with all of its steps.
func length(t grade.TestResult) int {
	lines := strings.Count(t.Message, "\n")
	if t.Outcome == grade.Crashed {
		const usualLines = 20
		lines = max(lines, usualLines) // a crash has a short message only because it hides its steps
	}
	for _, match := range omitted.FindAllStringSubmatch(t.Message, -1) {
		n, _ := strconv.Atoi(match[1]) // the pattern admits only digits
		lines += n
	}
	return lines
}

// printNames prints as many names as fit into namesLines.
func (p *Progress) printNames(b *strings.Builder, names []string) {
	columns := screen.Columns(p.w)
	list := screen.Wrap(margin+strings.Join(names, " "), columns, margin)
	for shown := len(names) - 1; len(list) > namesLines && shown > 0; shown-- {
		text := fmt.Sprintf("%s and %d more", strings.Join(names[:shown], " "), len(names)-shown)
		list = screen.Wrap(margin+text, columns, margin)
	}
	b.WriteString(strings.Join(list, "\n") + "\n")
}

// Shorten returns a failure's message in at most the given number of lines. It shortens the longest
// parts, so that no part pushes out another. What was expected and got keeps its beginning. Any
// other part also keeps its end, which has the last steps.
func Shorten(message string, lines int) string {
	const head = 6   // the lines to keep of a beginning
	const least = 16 // a smaller value of the argument lines counts as this one
	lines = max(lines, least)
	parts := partsOf(message)
	for limit := lines; ; limit-- {
		var folded []string
		for _, part := range parts {
			first := min(head, limit/2)
			if hasLabel(part, resultLabels) {
				first = limit - 1
			}
			folded = append(folded, fold(part, first, limit-first-1)) // one line counts those left out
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
