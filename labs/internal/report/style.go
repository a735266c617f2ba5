// Colours and widths. Without a terminal, or with NO_COLOR set, there are no colours.

package report

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/lipgloss"

	"tinykv/internal/screen"
	"tinykv/labs/internal/grade"
)

// style holds the colours for a writer. The lipgloss library omits colours if the writer is not a
// terminal or if NO_COLOR is set.
type style struct {
	bold, faint, good, bad, todo lipgloss.Style
	renderer                     *lipgloss.Renderer
}

func newStyle(w io.Writer) style {
	r := lipgloss.NewRenderer(screen.Unwrap(w))
	return style{
		renderer: r,
		bold:     r.NewStyle().Bold(true),
		faint:    r.NewStyle().Faint(true),
		good:     r.NewStyle().Foreground(lipgloss.Color("2")), // green
		bad:      r.NewStyle().Foreground(lipgloss.Color("1")), // red
		todo:     r.NewStyle().Foreground(lipgloss.Color("3")), // yellow
	}
}

// Note writes a notice, wrapped to the width of w.
func Note(w io.Writer, text string) error {
	line := newStyle(w).todo.Render("note:") + " " + strings.Join(strings.Fields(text), " ")
	lines := screen.Wrap(line, screen.Columns(w), margin)
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

// Cut truncates text to the given width.
func Cut(text string, columns int) string {
	if screen.Width(text) <= columns {
		return text
	}
	runes := []rune(text)
	// Leave one column for the ellipsis.
	for runes = runes[:min(len(runes), max(columns, 0))]; len(runes) > 0 && screen.Width(string(runes)) >= columns; {
		runes = runes[:len(runes)-1]
	}
	return strings.TrimRight(string(runes), " ,:") + "…"
}

// mark returns the symbol shown before a test's name to indicate its outcome.
func (s style) mark(o grade.Outcome) string {
	switch o {
	case grade.Passed:
		return s.good.Render("✓")
	case grade.NotImplemented:
		return s.todo.Render("○")
	case grade.NotRun:
		return s.faint.Render("·")
	}
	return s.bad.Render("✗")
}

// shortTime formats a duration with two or three digits.
func shortTime(d time.Duration) string {
	switch {
	case d < 10*time.Millisecond:
		return "<0.01 s"
	case d < time.Second:
		return fmt.Sprintf("%.2f s", d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60)
}

func indent(text, prefix string) string {
	return prefix + strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n"+prefix)
}

// fold replaces the middle of text with a line saying how many lines were omitted. head and tail
// are the numbers of lines to keep before and after it. fold also truncates long lines.
func fold(text string, head, tail int) string {
	all := strings.Split(text, "\n")
	for i, line := range all {
		if runes := []rune(line); len(runes) > maxColumns {
			all[i] = string(runes[:maxColumns-1]) + "…"
		}
	}
	if omitted := len(all) - head - tail; omitted > 1 {
		all = slices.Concat(all[:head], []string{fmt.Sprintf("… %d more lines", omitted)}, all[len(all)-tail:])
	}
	return strings.Join(all, "\n")
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
