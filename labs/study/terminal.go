// Tables for a terminal.

package study

import (
	"fmt"
	"io"
	"os"
	"strings"

	"tinykv/internal/screen"
)

// terminal formats results. Blue means better and orange means worse, as on our web pages; the text
// conveys the same without colour.
type terminal struct{ colours bool }

func terminalOf(w io.Writer) terminal {
	coloursAllowed := os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	return terminal{colours: screen.IsTerminal(w) && coloursAllowed}
}

// Colour numbers in the xterm palette.
const blue, orange = 33, 166

// paint wraps text in the escape sequences for a colour, if the terminal supports colour.
func (t terminal) paint(colour int, text string) string {
	if !t.colours {
		return text
	}
	return fmt.Sprintf("\x1b[38;5;%dm%s\x1b[m", colour, text)
}

// table formats a table with aligned columns.
func (t terminal) table(tab *table) string {
	cells := tab.cells()
	cells = append(splitHeadings(cells[0]), cells[1:]...)
	notes := len(cells[0]) - 1
	widths := make([]int, notes)
	for _, row := range cells {
		for i := range widths {
			widths[i] = max(widths[i], screen.Width(row[i]))
		}
	}

	lines := screen.Wrap(tab.Name+": "+tab.Setting, screen.DefaultColumns, "")
	for _, row := range cells {
		line := fmt.Sprintf("  %-*s", widths[0], row[0])
		for i := 1; i < notes; i++ {
			line += fmt.Sprintf("  %*s", widths[i], row[i])
		}
		fits := screen.Width(line+"  "+row[notes]) <= screen.DefaultColumns || row[notes] == ""
		line = strings.TrimRight(line+either(fits, "  ", "\n    ^ ")+row[notes], " ")
		switch {
		case line == "":
			continue
		case strings.Contains(line, "▲"):
			line = t.paint(blue, line)
		case strings.Contains(line, "▼"):
			line = t.paint(orange, line)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n") + "\n"
}

// splitHeadings splits the headings into two rows to keep the columns narrow. The second row holds
// the last word of each heading. The first holds the rest, unless that would repeat its neighbour.
func splitHeadings(headings []string) [][]string {
	var first, second []string
	previous := ""
	for _, heading := range headings {
		cut := strings.LastIndex(heading, " ") + 1
		start := strings.TrimSpace(heading[:cut])
		first = append(first, either(start == previous, "", start))
		second = append(second, heading[cut:])
		previous = start
	}
	return [][]string{first, second}
}
