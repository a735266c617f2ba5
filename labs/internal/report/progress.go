// Progress: the output while tests are running. Stages appear in course order, each as soon as its
// results are known. On a terminal, the last line is a status line that shows what is running. Each
// update erases and reprints that line.

package report

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"tinykv/internal/screen"
	"tinykv/labs/course"
	"tinykv/labs/internal/grade"
)

const (
	liveEvery  = 100 * time.Millisecond // interval between status line updates
	maxColumns = 400                    // maximum width of a message line
	margin     = "    "                 // indents the lines below a row
	buildLines = 20                     // bounds the compiler's messages
	// widths of the mark and the points in a row
	markColumns, pointsColumns = 4, 8
	clearLine                  = "\r\x1b[2K" // returns to the start of the line and erases it
)

// ProgressOptions configure the output.
type ProgressOptions struct {
	Live    bool // w is a terminal: update the status line
	Verbose bool // print each test, and everything that a failing test printed
	Prints  bool // show what the code under test printed, even in passing tests
	// Saved stores a failing test's output and returns the file name. It may be nil.
	Saved func(stage, test string, r grade.TestResult) (path string)
	// First selects the tests to show first, like grade.Options.First. It may be nil.
	First func(stage, test string) bool
}

// Progress prints results. Pass its Observe method as grade.Options.Observe, and call Finish and
// then Summary with the report.
type Progress struct {
	opts        ProgressOptions
	style       style
	nameColumns int // width of the test names
	columns     int // width left in a row after the points

	mu      sync.Mutex // guards the fields below, and w
	w       io.Writer
	waiting []*section        // stages not yet printed
	tests   int               // number of tests in the run
	ended   int               // how many of them have a result
	failed  map[string]string // compiler messages, by stage
	hangs   map[string]string // by stage, why the program hangs before its first test
	running []string          // the names of the running tests
	status  string            // shown on the status line instead of those names while a stage is being built
	kept    *failure          // the run's first failure, which Summary prints; or nil
	timeout string            // what printTimeout printed
	early   earlyFailure
	began   time.Time
	stop    chan struct{} // closed to stop redraw
	stopped sync.WaitGroup
}

// section is a stage and its selected tests, in output order.
type section struct {
	stage   course.Stage
	results []grade.TestResult // each has no outcome until its test finishes
}

// record stores the result if it belongs to a test in this section.
func (s *section) record(result grade.TestResult) {
	for i, t := range s.results {
		if s.stage.ID == result.Stage && t.Test == result.Test {
			s.results[i] = result
		}
	}
}

func (s *section) complete() bool {
	return !slices.ContainsFunc(s.results, func(t grade.TestResult) bool { return t.Outcome == "" })
}

// NewProgress starts the output for a run. selected reports whether the named test is part of the
// run; nil selects all tests.
func NewProgress(w io.Writer, stages []course.Stage, selected func(string) bool, opts ProgressOptions) *Progress {
	p := &Progress{
		opts: opts, style: newStyle(w), w: w, failed: map[string]string{}, hangs: map[string]string{},
		began: time.Now(), stop: make(chan struct{}),
	}
	for _, s := range stages {
		var first, rest []grade.TestResult
		for _, t := range s.Tests {
			if selected != nil && !selected(t.Name) {
				continue
			}
			if opts.First != nil && opts.First(s.ID, t.Name) {
				first = append(first, grade.TestResult{Test: t.Name})
			} else {
				rest = append(rest, grade.TestResult{Test: t.Name})
			}
			p.tests++
			p.nameColumns = max(p.nameColumns, len(t.Name))
		}
		p.waiting = append(p.waiting, &section{stage: s, results: append(first, rest...)})
	}
	p.columns = screen.Columns(w) - markColumns - p.nameColumns - pointsColumns
	if opts.Live {
		p.stopped.Go(p.redraw)
	}
	return p
}

// redraw updates the elapsed time on the status line.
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

// Observe processes an event from the grader.
func (p *Progress) Observe(e grade.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case e.Building:
		p.status = "building the tests for " + e.Stage
	case e.Built:
		p.status = ""
		if e.Err != "" {
			p.failed[e.Stage] = e.Err
			p.noteFailure(grade.TestResult{Stage: e.Stage, Outcome: grade.NotBuilt, Message: e.Err})
		}
	case e.Hangs != "":
		p.hangs[e.Stage] = e.Hangs
	case e.Started != "":
		p.status = ""
		p.running = append(p.running, e.Started)
	case e.Done != nil:
		p.done(e.Done, e.Open)
	case e.Blaming:
		p.status = "checking if another stage causes the failures in " + e.Stage
		p.showEarlyFailure()
	}
	p.live()
}

// done records a test's result and prints the stages that are now ready. If the result may still
// change, its stage waits for Finish. The caller must hold p.mu.
func (p *Progress) done(r *grade.TestResult, mayChange bool) {
	if i := slices.Index(p.running, r.Test); i >= 0 {
		p.running = slices.Delete(p.running, i, i+1)
	}
	p.ended++
	if r.Outcome == grade.TimedOut && p.timeout == "" && p.ended < p.tests {
		p.printTimeout(r)
	} else if hasFailed(*r) {
		p.noteFailure(*r)
	}
	if mayChange {
		return
	}
	for _, s := range p.waiting {
		s.record(*r)
	}
	// The last stage waits for Finish, which knows how many lines the summary needs.
	for len(p.waiting) > 1 && p.waiting[0].complete() {
		p.print(p.waiting[0], ScreenLines-TrailerLines)
		p.waiting = p.waiting[1:]
	}
}

// printTimeout shows a timeout before its stage has finished, because the same loop may block the
// other tests for minutes.
func (p *Progress) printTimeout(r *grade.TestResult) {
	p.erase()
	p.timeout = fmt.Sprintf("%s, %s:\n%s\nOther tests continue; ctrl-C stops them.\n",
		r.Stage, r.Test, indent(r.Message, margin))
	io.WriteString(p.w, p.timeout)
}

// Finish prints the remaining results, except for the failure that Summary prints, and erases the
// status line.
func (p *Progress) Finish(r *grade.Report) {
	if p.opts.Live {
		close(p.stop)
		p.stopped.Wait()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.erase()
	p.opts.Live = false

	// The report also contains results that no event delivered.
	for s, t := range r.Each {
		p.failed[s.Stage.ID] = s.BuildError
		p.hangs[s.Stage.ID] = s.Hang
		for _, waiting := range p.waiting {
			waiting.record(t)
		}
	}

	// A single stage must share the screen with the summary, which the caller prints afterwards.
	lines := ScreenLines - TrailerLines - strings.Count(p.timeout, "\n")
	if len(r.Stages) == 1 {
		var summary strings.Builder
		_ = Summary(&summary, r) // writing to a Builder never fails
		lines -= strings.Count(summary.String(), "\n")
	}

	notRun := 0
	for _, s := range p.waiting {
		p.print(s, lines)
		for _, t := range s.results {
			if t.Outcome == grade.NotRun {
				notRun++
			}
		}
	}
	p.waiting = nil
	if notRun > 0 {
		fmt.Fprintf(p.w, "  %s %s not run\n", p.style.mark(grade.NotRun), plural(notRun, "test"))
	}
}

// Summary is like the function [Summary] but also prints the run's first failure. That failure
// comes after the lists and tables so that it is on screen when the prompt returns.
func (p *Progress) Summary(r *grade.Report) error {
	if p.kept == nil {
		return Summary(p.w, r)
	}
	if err := overview(p.w, r); err != nil {
		return err
	}
	above := p.kept.above
	if len(r.Stages) > 1 {
		above = "\n" + p.heading(p.kept.stage) + above
	} else if functions, _ := unimplemented(r); len(functions) > 0 {
		above = "\n" + above // otherwise the failure looks like part of the list of stubs
	}
	total := "\n" + p.style.total(r) + "\n"
	below := p.kept.below + reasons(r) + total
	_, rows := screen.Size(p.w)
	if room := rows - Rows(p.w, below) - TrailerLines; room < len(resultLabels)*leastLines {
		// The reasons for several stages would push "expected" and "got" off the screen.
		above = reasons(r) + above
		below = p.kept.below + total
	}
	message := OnScreen(p.w, p.kept.message, Rows(p.w, below)+TrailerLines)
	if len(r.Stages) == 1 && p.early.isOnScreen(p.kept.test) {
		message = margin + "(see above)"
	}
	_, err := io.WriteString(p.w, above+message+"\n"+below)
	return err
}

func (p *Progress) heading(s course.Stage) string {
	return fmt.Sprintf("%s  %s\n", p.style.bold.Render(s.ID), s.Title)
}

// live prints the status line.
func (p *Progress) live() {
	if !p.opts.Live {
		return
	}
	p.showEarlyFailure()
	activity := p.status
	if activity == "" {
		activity = strings.Join(p.running, ", ")
	}
	elapsed := time.Since(p.began).Truncate(liveEvery)
	line := fmt.Sprintf("  %d/%d  %s  %s", p.ended, p.tests, shortTime(elapsed), activity)
	// A full-width line would move the cursor down and could not be erased.
	io.WriteString(p.w, clearLine+p.style.faint.Render(Cut(line, screen.Columns(p.w)-1)))
}

// print prints a stage's finished tests. Unless they all passed, it prints at most the given number
// of lines.
func (p *Progress) print(s *section, lines int) {
	results := slices.DeleteFunc(slices.Clone(s.results), func(t grade.TestResult) bool {
		return t.Outcome == "" || t.Outcome == grade.NotRun
	})
	if len(results) == 0 {
		return
	}
	p.erase()
	var b strings.Builder
	id := s.stage.ID
	b.WriteString(p.heading(s.stage))
	consequence := ", so it earns 0 points"
	if slices.ContainsFunc(results, isBlamed) {
		consequence = " with your earlier stages"
	}
	p.printTrouble(&b, s.stage, "it does not compile"+consequence, p.failed[id])
	p.printTrouble(&b, s.stage, "it never gets to a test"+consequence, p.hangs[id])

	// Skip the tests covered by the stage-wide reason that printTrouble just printed.
	results = slices.DeleteFunc(results, func(t grade.TestResult) bool {
		notBuilt := p.failed[id] != "" && t.Outcome == grade.NotBuilt
		neverBegan := p.hangs[id] != "" && t.Outcome == grade.NeverBegan
		return notBuilt || neverBegan
	})
	anyNotPassed := slices.ContainsFunc(results, func(t grade.TestResult) bool { return t.Outcome != grade.Passed })
	tooManyRows := anyNotPassed && len(results) >= lines
	summarize := tooManyRows || slices.ContainsFunc(results, hasFailed)
	if summarize && !p.opts.Verbose {
		p.printFailures(&b, s.stage, results, lines)
	} else {
		for _, t := range results {
			p.printTest(&b, t, lines)
		}
	}
	io.WriteString(p.w, b.String())
}

// printTrouble prints why none of a stage's tests ran, if message is not empty.
func (p *Progress) printTrouble(b *strings.Builder, s course.Stage, what, message string) {
	if message != "" {
		p.printOrKeep(b, failure{
			stage:   s,
			above:   fmt.Sprintf("  %s %s:\n", p.style.bad.Render("✗"), what),
			message: indent(fold(message, buildLines, 0), margin),
		})
	}
}

// printTest prints a test's row and its failure, limiting the message to the given number of lines.
func (p *Progress) printTest(b *strings.Builder, t grade.TestResult, lines int) {
	points := fmt.Sprintf("%d/%d", t.Points, t.MaxPoints)
	if t.Outcome == grade.NotImplemented {
		// One line is enough because initially all tests look like this.
		fmt.Fprintf(b, "  %s %-*s %5s  %s\n", p.style.mark(t.Outcome), p.nameColumns, t.Test, points,
			p.style.todo.Render(missingFunctions(t, p.columns)))
		if p.opts.Verbose {
			fmt.Fprintf(b, "%s%s %s\n", margin, p.style.faint.Render("again: "), t.Replay)
		}
		p.printPrints(b, t)
		return
	}
	if t.Outcome == grade.Passed {
		p.printRow(b, t)
		return
	}
	b.WriteString(p.failureOf(t, lines).String())
}

// printRow prints the row for a test that has run, and what the code under test printed.
func (p *Progress) printRow(b *strings.Builder, t grade.TestResult) {
	points := fmt.Sprintf("%d/%d", t.Points, t.MaxPoints)
	fmt.Fprintf(b, "  %s %-*s %5s  %s\n", p.style.mark(t.Outcome), p.nameColumns, t.Test, points,
		p.style.faint.Render(fmt.Sprintf("%7s", shortTime(t.Duration))))
	p.printPrints(b, t)
}

// failureOf returns the text for a failed test, limiting the message to the given number of lines.
func (p *Progress) failureOf(t grade.TestResult, lines int) failure {
	var above, below strings.Builder
	p.printRow(&above, t)
	faint := func(label, text string) {
		fmt.Fprintf(&below, "%s%s %s\n", margin, p.style.faint.Render(label), text)
	}
	printReplays(t, faint)
	if p.opts.Verbose && t.Output != "" {
		below.WriteString(indent(t.Output, margin+"| ") + "\n")
	} else if path := p.save(t); path != "" {
		faint("output:", path)
	}
	message := indent(Shorten(withOutcome(t), lines), margin)
	return failure{test: t.Test, above: above.String(), message: message, below: below.String()}
}

// withOutcome returns a failure's message, and its outcome unless that goes without saying.
func withOutcome(t grade.TestResult) string {
	if t.Outcome == grade.Failed || t.Outcome == grade.NotBuilt {
		return t.Message
	}
	return string(t.Outcome) + ": " + t.Message
}

// printPrints prints what the code under test printed, if the options ask for it. Otherwise, for a
// failure, it says how to see that output.
func (p *Progress) printPrints(b *strings.Builder, t grade.TestResult) {
	switch {
	case t.Printed == "":
	case p.opts.Prints:
		b.WriteString(indent(Prints(t.Printed, p.save(t)), margin) + "\n")
	case hasFailed(t) && t.Replay != "":
		fmt.Fprintf(b, "%s%s %s\n", margin, p.style.faint.Render("to see what your code printed:"), t.Replay)
	}
}

// Prints formats what the code under test printed. If the text is long, it keeps the beginning and
// the end and names the file that has more.
func Prints(printed, file string) string {
	const head, tail = 20, 80 // in lines; a failure is at the end
	shown := fold(printed, head, tail)
	heading := "your code printed:"
	if shown != printed && file != "" {
		heading = fmt.Sprintf("your code printed (more in %s):", file)
	}
	return heading + "\n" + indent(shown, "| ")
}

// save stores a test's output and returns the file name, or "".
func (p *Progress) save(t grade.TestResult) string {
	if p.opts.Saved == nil || t.Output == "" {
		return ""
	}
	return p.opts.Saved(t.Stage, t.Test, t)
}

// printReplays prints the commands that rerun a failed test. It calls faint to print each line.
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

// missingFunctions returns the names of the stubs that a test called, in a string of at most the
// given width. If the names don't fit, it drops their receivers before truncating the string.
func missingFunctions(t grade.TestResult, columns int) string {
	var names, short []string
	for _, function := range t.Unimplemented {
		name, _, _ := strings.Cut(function, " in ")
		names = append(names, name)
		short = append(short, name[strings.LastIndex(name, ".")+1:])
	}
	if text := "needs " + strings.Join(names, ", "); len(text) <= columns {
		return text
	}
	return Cut("needs "+strings.Join(short, ", "), max(columns, leastTitle))
}
