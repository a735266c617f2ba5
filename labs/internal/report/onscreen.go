// The layout of a failure message on a terminal that is too short for it.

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

// storyLabels are the labels of the parts that show how the test came to fail, or name the files
// that do.
var storyLabels = []string{"done", "steps", "at last", "nodes", "when", "trace", "picture"}

// resultLabels are the labels of the parts that the reader must see.
var resultLabels = []string{"expected", "got"}

// leastLines is the minimum length of a part: two lines, plus one to show that there is more.
const leastLines = 3

func hasLabel(part string, labels []string) bool {
	m := partLabel.FindStringSubmatch(part)
	return m != nil && slices.Contains(labels, m[1])
}

// OnScreen lays out a failure message for w so that its headline and its "expected" and "got" parts
// stay on screen while linesBelow more lines are printed. If the message is too long for that, its
// steps move above the headline, where the reader can scroll to them. If the rest is still too
// long, its longest parts are truncated. If that isn't enough, its notes move up too. If w is not a
// terminal, the message is unchanged.
func OnScreen(w io.Writer, message string, linesBelow int) string {
	if !screen.IsTerminal(w) {
		return message
	}
	columns, rows := screen.Size(w)
	return arrange(message, columns, rows-linesBelow)
}

// Rows returns the number of rows that the given complete lines occupy on w.
func Rows(w io.Writer, lines string) int {
	return rowsOf(strings.TrimSuffix(lines, "\n"), screen.Columns(w))
}

func rowsOf(text string, columns int) (rows int) {
	for line := range strings.SplitSeq(screen.Fit(text, columns), "\n") {
		rows += 1 + max(screen.Width(line)-1, 0)/columns // the terminal wraps a long command
	}
	return rows
}

// arrange is like OnScreen but takes the number of columns and rows available.
func arrange(message string, columns, rows int) string {
	if rowsOf(message, columns) <= rows {
		return message
	}
	var story, verdict, notes, rest []string // rest holds the verdict and notes in their original order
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

// squeeze joins parts, truncating the longest until they all fit or none can be shortened.
func squeeze(parts []string, columns, rows int) string {
	var lines [][]string // one slice per part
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

// partsOf splits a message before each label and before any line that is indented less than the
// label above it.
func partsOf(message string) (parts []string) {
	labelColumn := 0 // for the current part; 0 if it has no label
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

// isGap reports whether a line is blank or stands for lines that fold omitted.
func isGap(line string) bool {
	text := strings.TrimSpace(line)
	return text == "" || strings.HasPrefix(text, "… ")
}

func indentationOf(line string) string { return line[:len(line)-len(strings.TrimLeft(line, " \t"))] }
