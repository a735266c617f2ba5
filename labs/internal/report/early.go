// The first failure is shown while the run goes on, so that the student can start reading.
//
// On a terminal, it stands above the status line as soon as it is known, and the final report
// replaces it. Other output can't be erased, so there it is printed only if the grader goes on to
// build other stages.

package report

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"tinykv/internal/screen"
	"tinykv/labs/internal/grade"
)

// earlyFailure holds the failures of the first stage that has any.
type earlyFailure struct {
	known []grade.TestResult
	shown string // the test whose failure has been printed
	rows  int    // the rows that it takes up; 0 if it hasn't been printed, or has been erased
}

func (e *earlyFailure) isOnScreen(test string) bool { return e.rows > 0 && e.shown == test }

// noteFailure records a failed test, or a failed build as a result without a test.
func (p *Progress) noteFailure(t grade.TestResult) {
	known := p.early.known
	if len(known) == 0 || known[0].Stage == t.Stage && known[0].Test != "" {
		p.early.known = append(known, t)
	}
}

// showEarlyFailure prints the most telling failure so far, unless a failure is on the screen.
func (p *Progress) showEarlyFailure() {
	if len(p.early.known) == 0 || p.early.rows > 0 || p.timeout != "" {
		return
	}
	t := MostTelling(p.early.known)
	text := fmt.Sprintf("%s, %s:\n%s", t.Stage, cmp.Or(t.Test, "it does not compile"),
		indent(Shorten(withOutcome(t), ScreenLines/2), margin))
	if p.opts.Live { // rows that scroll off the screen can't be erased
		columns, rows := screen.Size(p.w)
		lines := strings.Split(screen.Fit(arrange(text, columns, rows-PromptLines), columns), "\n")
		for i := range lines {
			lines[i] = Cut(lines[i], columns)
		}
		text = strings.Join(lines[max(len(lines)-(rows-PromptLines), 0):], "\n")
		io.WriteString(p.w, clearLine)
	}
	io.WriteString(p.w, text+"\n")
	p.early.shown, p.early.rows = t.Test, strings.Count(text, "\n")+1
}

// erase removes the status line and the early failure from a terminal.
func (p *Progress) erase() {
	if !p.opts.Live {
		return
	}
	const upAndClear = "\x1b[A" + clearLine
	io.WriteString(p.w, clearLine+strings.Repeat(upAndClear, p.early.rows))
	p.early.rows = 0
}
