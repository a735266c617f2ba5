// The layout of a failure's message on a terminal that is too short for it.

package report

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"

	"tinykv/internal/screen"
)

// partLabel matches the line that begins a part of a message, such as "    expected: 3". Its group
// is the label.
var partLabel = regexp.MustCompile(`^ +([a-z]+(?: [a-z]+)?): `)

// storyLabels are the labels of the parts that tell how the test came to fail, or name the files
// that tell it.
var storyLabels = []string{"done", "steps", "at last", "nodes", "when", "trace", "picture"}

// resultLabels are the labels of the parts that the reader must see.
var resultLabels = []string{"expected", "got"}

// leastLines is the length of the shortest part: two lines, and one that says that it goes on.
const leastLines = 3

func hasLabel(part string, labels []string) bool {
	m := partLabel.FindStringSubmatch(part)
	return m != nil && slices.Contains(labels, m[1])
}

// OnScreen returns a failure's message for w, such that its headline and what was expected and got
// stay on the screen while linesBelow more lines are printed. If the message is too long for that,
// its steps move above its headline, where the reader can scroll to them. If the rest is still too
// long, its longest parts lose their ends. If that isn't enough, its notes move up too. If w is no
// terminal, the message stays as it is.
func OnScreen(w io.Writer, message string, linesBelow int) string {
	if !screen.IsTerminal(w) {
		return message
	}
	columns, rows := screen.Size(w)
	return arrange(message, columns, rows-linesBelow)
}

// Rows returns the number of rows that whole lines take on w.
func Rows(w io.Writer, lines string) int {
	return rowsOf(strings.TrimSuffix(lines, "\n"), screen.Columns(w))
}

func rowsOf(text string, columns int) (rows int) {
	for line := range strings.SplitSeq(screen.Fit(text, columns), "\n") {
		rows += 1 + max(screen.Width(line)-1, 0)/columns // the terminal folds a long command
	}
	return rows
}

// arrange is OnScreen for a message that has the given number of columns and rows.
func arrange(message string, columns, rows int) string {
	if rowsOf(message, columns) <= rows {
		return message
	}
	var story, verdict, notes, rest []string // rest has the verdict and the notes in their order
	for i, part := range partsOf(message) {
		switch {
		case hasLabel(part, storyLabels):
			story = append(story, part)
			continue
		case i == 0 || hasLabel(part, resultLabels):
			verdict = append(verdict, part)
		default:
			notes = append(notes, part)
		}
		rest = append(rest, part)
	}
	if shown := squeeze(rest, columns, rows); rowsOf(shown, columns) <= rows {
		return strings.Join(append(story, shown), "\n")
	}
	return strings.Join(append(slices.Concat(story, notes), squeeze(verdict, columns, rows)), "\n")
}

// squeeze joins parts, and cuts the ends of the longest until all fit or none can be shorter.
func squeeze(parts []string, columns, rows int) string {
	var lines [][]string // of each part
	for _, part := range parts {
		lines = append(lines, strings.Split(screen.Fit(part, columns), "\n"))
	}
	for len(lines) > 0 && rowsOf(strings.Join(slices.Concat(lines...), "\n"), columns) > rows {
		longest := slices.MaxFunc(lines, func(a, b []string) int { return cmp.Compare(len(a), len(b)) })
		if len(longest) <= leastLines {
			break
		}
		i := slices.IndexFunc(lines, func(part []string) bool { return len(part) == len(longest) })
		last := len(longest) - 2
		lines[i] = append(longest[:last], indentationOf(longest[last])+"…")
	}
	return strings.Join(slices.Concat(lines...), "\n")
}

// partsOf splits a message before each label, and before a line that is less indented than the
// label above it.
func partsOf(message string) (parts []string) {
	labelColumn := 0 // of the current part; 0 if it has no label
	for line := range strings.SplitSeq(message, "\n") {
		column := len(indentationOf(line))
		isInPart := labelColumn > 0 && column > labelColumn
		switch {
		case partLabel.MatchString(line) && !isInPart:
			parts = append(parts, line)
			labelColumn = column
		case len(parts) == 0 || column < labelColumn && !isGap(line):
			parts = append(parts, line)
			labelColumn = 0
		default:
			parts[len(parts)-1] += "\n" + line
		}
	}
	return parts
}

// isGap reports whether a line is empty, or stands for the lines that fold has left out.
func isGap(line string) bool {
	text := strings.TrimSpace(line)
	return text == "" || strings.HasPrefix(text, "… ")
}

func indentationOf(line string) string { return line[:len(line)-len(strings.TrimLeft(line, " \t"))] }
