// Board writes a table of stages and their points. Summary writes the end of a run's output.

package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/lipgloss"
	"github.com/charmbracelet/lipgloss/table"

	"tinykv/internal/screen"
	"tinykv/labs/internal/grade"
)

// Line is a stage on the board.
type Line struct {
	Stage, Title      string
	Bonus             bool // the project is complete without this stage
	Given             bool // the student was given its solution; counts toward the total only if Points > 0
	Written           bool // it has no stubs, but no results either
	Points, MaxPoints int
	Passed, Tests     int // the number of tests that passed, and the total number
	Duration          time.Duration
	State             string // "passed", "3 of 8 tests", "does not compile", "never gets to a test", "not run yet", ...
	Note              string // why the results may be out of date, such as "edited since"; or empty
}

// Lines returns a Line for each stage in a report.
func Lines(r *grade.Report) []Line {
	var lines []Line
	for _, s := range r.Stages {
		lines = append(lines, lineOf(s))
	}
	return lines
}

func lineOf(s grade.StageResult) Line {
	return Line{
		Stage: s.Stage.ID, Title: s.Stage.Title, Bonus: s.Stage.Bonus, Points: s.Points(), MaxPoints: s.MaxPoints(),
		Passed: s.PassedTests(), Tests: len(s.Tests), Duration: s.Duration(), State: state(s),
	}
}

// state returns the text for Line.State.
func state(s grade.StageResult) string {
	outcomes := map[grade.Outcome]int{}
	for _, t := range s.Tests {
		outcomes[t.Outcome]++
	}
	switch {
	case s.Passed():
		return "passed"
	case blamedState(s) != "":
		return blamedState(s)
	case outcomes[grade.NotBuilt] == len(s.Tests) && len(s.Tests) > 0:
		return "does not compile"
	case len(s.Tests) == 0:
		return "no tests"
	case outcomes[grade.NeverBegan] == len(s.Tests):
		return "never gets to a test"
	case outcomes[grade.NotRun] == len(s.Tests):
		return "not run"
	case s.PassedTests() == 0 && outcomes[grade.NotImplemented] > 0:
		return "not implemented"
	}
	return fmt.Sprintf("%d of %d tests", s.PassedTests(), len(s.Tests))
}

// fromReference is the Line.State of a stage that has Line.Given set.
const fromReference = "from the reference"

// MarkGiven marks the lines for stages that the student need not implement.
func MarkGiven(lines []Line, given func(stage string) bool) {
	for i := range lines {
		if l := &lines[i]; given(l.Stage) {
			l.Given = true
			l.State = fromReference
			l.Note = ""
		}
	}
}

// notRunYet is the Line.State of a stage whose tests have never run in this tree.
const notRunYet = "not run yet"

// MarkWritten marks the stages that the student has written but that have no results. Results stay
// in the tree where the tests ran, so a clone of a workspace has none.
func MarkWritten(lines []Line, written func(stage string) bool) {
	for i := range lines {
		if l := &lines[i]; l.State == notRunYet && written(l.Stage) {
			l.Written = true
			l.State = "written, not run here"
		}
	}
}

// Open reports whether the stage is missing points or should be retested.
func (l Line) Open() bool { return !l.Given && !l.Written && (l.Points < l.MaxPoints || l.Note != "") }

// Next returns the line for the stage to work on. ok is false if no stage is open. Required stages
// come before bonus stages. A stage that was only edited waits for the unfinished ones, because an
// edit to shared code marks many stages at once.
func Next(lines []Line) (next Line, ok bool) {
	for _, isWanted := range []func(Line) bool{
		func(l Line) bool { return l.Open() && !l.Bonus && !l.isOnlyEdited() },
		func(l Line) bool { return l.Open() && !l.Bonus },
		Line.Open,
	} {
		if i := slices.IndexFunc(lines, isWanted); i >= 0 {
			return lines[i], true
		}
	}
	return Line{}, false
}

// isOnlyEdited reports whether the stage had all its points before its code changed.
func (l Line) isOnlyEdited() bool { return l.Note == EditedSince && l.Points == l.MaxPoints }

// counts reports whether the line's points count toward the total.
func (l Line) counts() bool { return !l.Given || l.Points > 0 }

// Board writes a table of stages with a total. It truncates titles to fit the width of w.
func Board(w io.Writer, lines []Line) error { return boardWithin(w, lines, screen.Columns(w)) }

// The columns of the board.
const (
	stageColumn = iota
	titleColumn
	pointsColumn
	timeColumn
	stateColumn
)

// boardWithin is like Board but takes the width, in characters.
func boardWithin(w io.Writer, lines []Line, columns int) error {
	st := newStyle(w)
	t := table.New().Border(lipgloss.RoundedBorder()).BorderRow(false).
		Headers("stage", "", "points", "time", "").
		StyleFunc(func(row, col int) lipgloss.Style {
			cell := st.renderer.NewStyle().Padding(0, 1)
			if col == pointsColumn || col == timeColumn {
				cell = cell.AlignHorizontal(lipgloss.Right)
			}
			isSum := row == len(lines)
			switch {
			case row == table.HeaderRow || isSum:
				return cell.Bold(true)
			case lines[row].Given && col != titleColumn:
				return cell.Faint(true)
			case col == stateColumn && lines[row].Note != "":
				return cell.Faint(true)
			case col == pointsColumn || col == stateColumn:
				return cell.Foreground(st.stateColour(lines[row]).GetForeground())
			}
			return cell
		})
	rows := boardRows(lines)
	cutTitles(rows, columns)
	for _, row := range rows {
		t.Row(row...)
	}
	_, err := fmt.Fprintln(w, t.Render())
	return err
}

// boardRows returns the cells for each line and for the total.
func boardRows(lines []Line) [][]string {
	var rows [][]string
	points := 0
	maxPoints := 0
	total := time.Duration(0)
	for _, l := range lines {
		note := l.State
		if l.Note != "" {
			note += ", " + l.Note
		}
		if !l.counts() {
			rows = append(rows, []string{l.Stage, l.Title, "—", "—", note})
			continue
		}
		rows = append(rows, []string{
			l.Stage, l.Title, fmt.Sprintf("%d/%d", l.Points, l.MaxPoints), boardTime(l.Duration), note,
		})
		points += l.Points
		maxPoints += l.MaxPoints
		total += l.Duration
	}
	return append(rows, []string{"", "all", fmt.Sprintf("%d/%d", points, maxPoints), boardTime(total), ""})
}

// leastTitle is the minimum width for a title.
const leastTitle = 10

// cutTitles truncates the titles so that the table is no wider than columns.
func cutTitles(rows [][]string, columns int) {
	// The width of each column, initially that of its header.
	widths := []int{len("stage"), 0, len("points"), len("time"), 0}
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], lipgloss.Width(cell))
		}
	}

	// The titles get the space left by the borders and the other columns.
	room := columns - 1 // the left border
	for i, width := range widths {
		room -= 3 // the padding and a border
		if i != titleColumn {
			room -= width
		}
	}
	room = max(room, leastTitle)
	for _, row := range rows {
		row[titleColumn] = Cut(row[titleColumn], room)
	}
}

func boardTime(d time.Duration) string {
	if d == 0 {
		return "—"
	}
	return shortTime(d)
}

// stateColour returns the colour for a line's points and state: s.good if the stage has passed;
// s.todo if it has partly passed, is not implemented or has not run; and s.bad otherwise.
func (s style) stateColour(l Line) lipgloss.Style {
	switch {
	case l.Tests > 0 && l.Passed == l.Tests:
		return s.good
	case l.Passed > 0 || l.State == "not implemented" || strings.Contains(l.State, "not run"):
		return s.todo
	}
	return s.bad
}

// Summary writes the end of a run's output: the unimplemented functions, the budgets, a board if
// there are several stages, the earlier stages at fault, and the points.
func Summary(w io.Writer, r *grade.Report) error {
	if err := overview(w, r); err != nil {
		return err
	}
	_, err := io.WriteString(w, reasons(r)+"\n"+newStyle(w).total(r)+"\n")
	return err
}

// overview writes the lists and tables of a summary.
func overview(w io.Writer, r *grade.Report) error {
	st := newStyle(w)
	var b strings.Builder
	if functions, called := unimplemented(r); len(functions) > 0 {
		title := "Still slow" // if all the functions belong to optimizations, whose stubs work but are slow
		if called || slices.ContainsFunc(r.Stages, hasStubs) {
			title = "Not implemented"
		}
		fmt.Fprintf(&b, "\n%s\n", st.bold.Render(title))
		for _, f := range functions {
			fmt.Fprintf(&b, "  %s %s\n", st.todo.Render("○"), f)
		}
		for _, s := range r.Stages {
			b.WriteString(leftoverPanic(s))
		}
	}
	_, err := io.WriteString(w, b.String())
	err = cmp.Or(err, budgetBoard(w, r, screen.Columns(w)))
	if len(r.Stages) > 1 {
		err = cmp.Or(err, Board(w, Lines(r)))
	}
	for _, notice := range r.Notices {
		fmt.Fprintln(w) // if this fails, so does Note
		err = cmp.Or(err, Note(w, notice))
	}
	return err
}

// reasons returns the paragraphs that explain why points are kept or withheld.
func reasons(r *grade.Report) string {
	text := ""
	for _, stage := range r.Stages {
		text += Blames(stage) + withheld(stage)
	}
	return text
}

// total returns the last line of a run.
func (s style) total(r *grade.Report) string {
	passed, tests := 0, 0
	for _, stage := range r.Stages {
		passed += stage.PassedTests()
		tests += len(stage.Tests)
	}
	line := fmt.Sprintf("%d of %d points, %d of %s, %s", r.Points(), r.MaxPoints(), passed, plural(tests, "test"),
		shortTime(r.Duration))
	if r.Interrupted {
		line += ", interrupted"
	}
	if !r.Passed() && r.Points() > 0 && r.Points() == r.MaxPoints() {
		return s.todo.Bold(true).Render("! " + line + ": another stage causes the failures")
	}
	if r.Passed() {
		return s.good.Bold(true).Render("✓ " + line)
	}
	return s.bad.Bold(true).Render("✗ " + line)
}

// unimplemented returns the stages' stubs in course order, followed by any stubs from other stages
// that the tests called. It also reports whether any test called a stub.
func unimplemented(r *grade.Report) (functions []string, called bool) {
	for _, s := range r.Stages {
		functions = append(functions, s.Unimplemented...)
	}
	for _, t := range r.Each {
		for _, f := range t.Unimplemented {
			if !slices.Contains(functions, f) {
				functions = append(functions, f)
			}
			called = true
		}
	}
	return functions, called
}

// hasStubs reports whether a stage has functions that panic. An optimization's stubs don't panic;
// they are just slow.
func hasStubs(s grade.StageResult) bool { return len(s.Unimplemented) > 0 && !s.Stage.IsOptimization() }

// leftoverPanic explains why a stage that passes all of its tests still has stubs. For any other
// stage it returns "".
func leftoverPanic(s grade.StageResult) string {
	passesAll := s.Passed() && len(s.Tests) == len(s.Stage.Tests)
	if !passesAll || !hasStubs(s) {
		return ""
	}
	return fmt.Sprintf("  All %s tests pass, but your code still has a stub's panic. Remove or\n"+
		"  reword it: until then, make play and later stages use the reference's %[1]s.\n", s.Stage.ID)
}
