// Progress: the output while tests run. Results appear in the order of the course, each as soon as all before it are
// known. On a terminal, a last line shows what is running.

package report

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

const (
	liveEvery   = 100 * time.Millisecond // between two updates of the last line
	liveColumns = 78                     // the default width of a terminal
	maxColumns  = 200                    // of a line of a message
	messageHead = 6                      // lines at the beginning of a failure
	messageTail = 8                      // lines at its end; the rest is in the file with the output
	maxReports  = 5                      // failures that are shown in full: later ones often have the same cause
	buildLines  = 20                     // of the compiler's messages
	// widths of the mark and of the points in a row
	markColumns, pointsColumns = 4, 8
	clearLine                  = "\r\x1b[2K"
)

// ProgressOptions configure the output.
type ProgressOptions struct {
	Live    bool // w is a terminal: update the last line
	Verbose bool // print everything that a failing test printed
	// Saved stores the output of a failing test and returns the file's name; may be nil.
	Saved func(stage, test string, r grade.TestResult) (path string)
	// First selects the tests that are shown first, like grade.Options.First; may be nil.
	First func(stage, test string) bool
}

// Progress prints results. Pass its Observe method as grade.Options.Observe, and call Finish with the report.
type Progress struct {
	opts        ProgressOptions
	style       style
	nameColumns int // width of the names of tests
	columns     int // width after the points

	mu      sync.Mutex // guards the fields below, and w
	w       io.Writer
	rows    []row
	printed int               // rows[:printed] have been printed
	reports int               // failures that have been shown
	heading string            // the stage of the last heading
	failed  map[string]string // by stage, the compiler's messages
	hangs   map[string]string // by stage, why the program hangs before its first test
	running []string
	status  string
	began   time.Time
	stop    chan struct{}
	stopped sync.WaitGroup
}

// row is a test, in the order of the report.
type row struct {
	stage  course.Stage
	test   string
	result *grade.TestResult
}

// NewProgress begins the output of a run over the tests that selected returns true for; nil selects all.
func NewProgress(w io.Writer, stages []course.Stage, selected func(string) bool, opts ProgressOptions) *Progress {
	p := &Progress{
		opts: opts, style: newStyle(w), w: w, failed: map[string]string{}, hangs: map[string]string{},
		began: time.Now(), stop: make(chan struct{}),
	}
	for _, s := range stages {
		for _, t := range s.Tests {
			if selected == nil || selected(t.Name) {
				p.rows = append(p.rows, row{stage: s, test: t.Name})
			}
		}
	}
	for _, r := range p.rows {
		p.nameColumns = max(p.nameColumns, len(r.test))
	}
	p.columns = Columns(w) - markColumns - p.nameColumns - pointsColumns
	if opts.First != nil {
		slices.SortStableFunc(p.rows, func(a, b row) int {
			switch first := opts.First(a.stage.ID, a.test); {
			case first == opts.First(b.stage.ID, b.test):
				return 0
			case first:
				return -1
			}
			return 1
		})
	}
	if opts.Live {
		p.stopped.Go(p.redraw)
	}
	return p
}

// redraw updates the elapsed time in the last line.
func (p *Progress) redraw() {
	ticker := time.NewTicker(liveEvery)
	defer ticker.Stop()
	for {
		select {
		case <-p.stop:
			return
		case <-ticker.C:
			p.mu.Lock()
			p.live()
			p.mu.Unlock()
		}
	}
}

// Observe processes an event of the grader.
func (p *Progress) Observe(e grade.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case e.Building:
		p.status = "building the tests of " + e.Stage
	case e.Built:
		p.status = ""
		if e.Err != "" {
			p.failed[e.Stage] = e.Err
		}
	case e.Hangs != "":
		p.hangs[e.Stage] = e.Hangs
	case e.Started != "":
		p.running = append(p.running, e.Started)
	case e.Done != nil:
		p.done(e.Done)
	}
	p.live()
}

func (p *Progress) done(r *grade.TestResult) {
	for i, name := range p.running {
		if name == r.Test {
			p.running = append(p.running[:i:i], p.running[i+1:]...)
			break
		}
	}
	for i := range p.rows {
		if p.rows[i].stage.ID == r.Stage && p.rows[i].test == r.Test {
			p.rows[i].result = r
		}
	}
	for p.printed < len(p.rows) && p.rows[p.printed].result != nil {
		p.print(p.rows[p.printed])
		p.printed++
	}
}

// Finish prints the remaining results and removes the last line.
func (p *Progress) Finish(r *grade.Report) {
	if p.opts.Live {
		close(p.stop)
		p.stopped.Wait()
		io.WriteString(p.w, clearLine)
	}
	p.opts.Live = false
	p.mu.Lock()
	defer p.mu.Unlock()
	results := map[string]grade.TestResult{}
	for s, t := range r.Each {
		results[s.Stage.ID+" "+t.Test] = t
		if s.BuildError != "" {
			p.failed[s.Stage.ID] = s.BuildError
		}
		if s.Hang != "" {
			p.hangs[s.Stage.ID] = s.Hang
		}
	}
	notRun := 0
	for ; p.printed < len(p.rows); p.printed++ {
		next := p.rows[p.printed]
		result, ok := results[next.stage.ID+" "+next.test]
		switch {
		case ok && result.Outcome == grade.NotRun:
			notRun++
		case ok:
			next.result = &result
			p.print(next)
		}
	}
	if notRun > 0 {
		fmt.Fprintf(p.w, "  %s %s not run\n", p.style.mark(grade.NotRun), plural(notRun, "test"))
	}
}

// live prints the last line.
func (p *Progress) live() {
	if !p.opts.Live {
		return
	}
	now := p.status
	if now == "" {
		now = strings.Join(p.running, ", ")
	}
	line := []rune(fmt.Sprintf("  %d/%d  %s  %s", p.printed, len(p.rows),
		shortTime(time.Since(p.began).Truncate(liveEvery)), now))
	if len(line) > liveColumns {
		line = append(line[:liveColumns-1], '…')
	}
	io.WriteString(p.w, clearLine+p.style.faint.Render(string(line)))
}

// print prints a result.
func (p *Progress) print(r row) {
	var b strings.Builder
	if p.opts.Live {
		b.WriteString(clearLine)
	}
	if p.heading != r.stage.ID {
		p.heading = r.stage.ID
		fmt.Fprintf(&b, "%s  %s\n", p.style.bold.Render(r.stage.ID), r.stage.Title)
		p.printTrouble(&b, "it does not compile", p.failed[r.stage.ID])
		p.printTrouble(&b, "it never gets to a test", p.hangs[r.stage.ID])
	}
	switch { // what applies to the whole stage is printed once
	case p.failed[r.stage.ID] != "" && r.result.Outcome == grade.NotBuilt:
	case p.hangs[r.stage.ID] != "" && r.result.Outcome == grade.NeverBegan:
	default:
		p.printTest(&b, *r.result)
	}
	io.WriteString(p.w, b.String())
}

// printTrouble prints why a whole stage earns nothing, if message is not empty.
func (p *Progress) printTrouble(b *strings.Builder, what, message string) {
	if message != "" {
		fmt.Fprintf(b, "  %s %s, so it earns 0 points:\n%s\n", p.style.bad.Render("✗"), what,
			indent(fold(message, buildLines, 0), "    "))
	}
}

func (p *Progress) printTest(b *strings.Builder, t grade.TestResult) {
	points := fmt.Sprintf("%d/%d", t.Points, t.MaxPoints)
	if t.Outcome == grade.NotImplemented {
		// One line is enough: at first all tests look like this.
		fmt.Fprintf(b, "  %s %-*s %5s  %s\n", p.style.mark(t.Outcome), p.nameColumns, t.Test, points,
			p.style.todo.Render(missingFunctions(t, p.columns)))
		if p.opts.Verbose {
			fmt.Fprintf(b, "      %s %s\n", p.style.faint.Render("again: "), t.Replay)
		}
		return
	}
	fmt.Fprintf(b, "  %s %-*s %5s  %s\n", p.style.mark(t.Outcome), p.nameColumns, t.Test, points,
		p.style.faint.Render(fmt.Sprintf("%7s", shortTime(t.Duration))))
	if t.Outcome == grade.Passed || t.Outcome == grade.NotRun {
		return
	}
	message := t.Message
	if t.Outcome != grade.Failed && t.Outcome != grade.NotBuilt {
		message = string(t.Outcome) + ": " + message
	}
	p.reports++
	brief := p.reports > maxReports && !p.opts.Verbose
	if brief {
		message, _, _ = strings.Cut(message, "\n")
	}
	b.WriteString(indent(fold(message, messageHead, messageTail), "      ") + "\n")
	faint := func(label, text string) {
		fmt.Fprintf(b, "      %s %s\n", p.style.faint.Render(label), text)
	}
	if !brief {
		printReplays(t, faint)
	}
	switch {
	case p.opts.Verbose && t.Output != "":
		b.WriteString(indent(t.Output, "      | ") + "\n")
	case p.opts.Saved != nil && t.Output != "":
		if path := p.opts.Saved(t.Stage, t.Test, t); path != "" {
			faint("output:", path)
		}
	}
}

func printReplays(t grade.TestResult, faint func(label, text string)) {
	for _, replay := range t.TestReplays {
		if !strings.Contains(t.Message, replay) {
			faint("replay:", replay)
		}
	}
	if len(t.TestReplays) > 0 {
		return // the test printed a better command, with its seed
	}
	if t.Replay != "" {
		faint("again: ", t.Replay)
	}
	if t.PlainReplay != "" {
		faint("or:    ", t.PlainReplay)
	}
}

// missingFunctions returns the names of the stubs that a test called, in a text of at most the given width.
func missingFunctions(t grade.TestResult, columns int) string {
	var names []string
	for _, function := range t.Unimplemented {
		name, _, _ := strings.Cut(function, " in ")
		names = append(names, name)
	}
	missing := strings.Join(names, ", ")
	for _, text := range []string{t.Message, "not implemented: " + missing, "needs " + missing} {
		if utf8.RuneCountInString(text) <= columns {
			return text
		}
	}
	return Cut("needs "+missing, max(columns, leastTitle))
}
