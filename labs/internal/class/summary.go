// What the terminal shows: a line for each student, and then one screen about the class.

package class

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"tinykv/internal/screen"
	"tinykv/labs/internal/report"
)

// Sizes that keep the summary within 24 rows.
const (
	bands       = 5 // of points, besides full points
	barColumns  = 40
	shownTests  = 4
	shownNames  = 3
	nameColumns = 28
)

// printLine prints a line, cut to the width of the terminal.
func (c *class) printLine(format string, args ...any) {
	fmt.Fprintln(c.Progress, report.Cut(fmt.Sprintf(format, args...), screen.Columns(c.Progress)))
}

func (c *class) printPlan(waiting int) {
	for _, name := range c.skipped {
		c.printLine("Skipped %s, which is not a submission.", name)
	}
	c.printLine("Students: %d. Unchanged since the last run: %d. To grade: %d.",
		len(c.students), len(c.students)-waiting, waiting)
}

func (c *class) clearLine() {
	if c.Live {
		fmt.Fprint(screen.Unwrap(c.Progress), "\r\x1b[K")
	}
}

func label(position string, s *student) string {
	return fmt.Sprintf("%7s  %s  ", position, screen.Pad(report.Cut(s.name, nameColumns), nameColumns))
}

func (c *class) printDoing(position string, s *student, what string) {
	if c.Live {
		c.clearLine()
		fmt.Fprint(screen.Unwrap(c.Progress), report.Cut(label(position, s)+what, screen.Columns(c.Progress)-1))
	}
}

func (c *class) printResult(position string, s *student) {
	c.clearLine()
	switch r := c.results[s]; {
	case r.NotGraded != "":
		c.printLine("%snot graded:", label(position, s))
		c.printReason(r.NotGraded)
	case r.CutShort:
		c.printLine("%s%d of %d, cut short by the time limit", label(position, s), r.total(), c.maxPoints())
	default:
		c.printLine("%s%d of %d", label(position, s), r.total(), c.maxPoints())
	}
}

// printReason prints why a student has no grade. It takes lines of its own, because only a few
// words fit beside the name.
func (c *class) printReason(reason string) {
	const maxLines = 3 // the table has the rest

	indent := strings.Repeat(" ", 9) // aligned with the name
	lines := screen.Wrap(indent+strings.Join(strings.Fields(reason), " "), screen.Columns(c.Progress), indent)
	if len(lines) > maxLines {
		lines = lines[:maxLines]
		lines[maxLines-1] += "…"
	}
	for _, line := range lines {
		c.printLine("%s", line)
	}
}

func (c *class) maxPoints() (points int) {
	for _, s := range c.Stages {
		points += s.Points()
	}
	return points
}

// printSummary reports whether every student has a final grade.
func (c *class) printSummary() (complete bool) {
	var totals []int
	var ungraded, cutShort []string
	failures := map[string]int{}
	for _, s := range c.students {
		r := c.results[s]
		switch {
		case r.CutShort:
			cutShort = append(cutShort, s.name)
		case r.NotGraded != "":
			ungraded = append(ungraded, s.name)
		default:
			totals = append(totals, r.total())
			for _, test := range r.Failed {
				failures[test]++
			}
		}
	}
	if len(totals) > 0 {
		c.printDistribution(totals)
	}

	tests := slices.SortedFunc(maps.Keys(failures), func(a, b string) int {
		return cmp.Or(cmp.Compare(failures[b], failures[a]), cmp.Compare(a, b))
	})
	if len(tests) > 0 {
		fmt.Fprintln(c.Progress, "\nThe tests that most students failed:")
	}
	for _, test := range tests[:min(len(tests), shownTests)] {
		c.printLine("%5d  %s", failures[test], test)
	}

	fmt.Fprintln(c.Progress)
	c.printNames("Not graded", ungraded)
	c.printNames("Cut short by the time limit", cutShort)
	complete = len(totals) == len(c.students)
	if c.sheet != nil {
		c.printNames("No submission", c.sheet.absent)
		c.printNames("Not in the sheet", c.sheet.unlisted)
		complete = complete && len(c.sheet.unlisted) == 0
		scale := ""
		if outOf := c.sheet.outOf; outOf > 0 && outOf != float64(c.maxPoints()) {
			scale = fmt.Sprintf(", scaled to %g points", outOf)
		}
		fmt.Fprintln(c.Progress, "To import:       ", filepath.Join(c.Out, sheetFile)+scale)
	}
	fmt.Fprintln(c.Progress, "Grades and notes:", filepath.Join(c.Out, TableFile))
	fmt.Fprintln(c.Progress, "To send back:    ", filepath.Join(c.Out, uploadFile))
	return complete
}

// printNames prints the first few names, if there are any.
func (c *class) printNames(label string, names []string) {
	var shown []string
	for _, name := range names[:min(len(names), shownNames)] {
		shown = append(shown, report.Cut(name, nameColumns/2))
	}
	if len(names) > shownNames {
		shown = append(shown, "…")
	}
	if len(names) > 0 {
		c.printLine("%s (%d): %s", label, len(names), strings.Join(shown, ", "))
	}
}

// printDistribution prints a histogram of the students' points.
func (c *class) printDistribution(totals []int) {
	slices.Sort(totals)
	full := c.maxPoints()
	median := float64(totals[(len(totals)-1)/2]+totals[len(totals)/2]) / 2
	c.printLine("\nGraded: %d of %d. Points: lowest %d, median %g, highest %d, out of %d.",
		len(totals), len(c.students), totals[0], median, totals[len(totals)-1], full)

	for band := bands; band >= 0; band-- {
		low, high := band*full/bands, min((band+1)*full/bands-1, full)
		points := fmt.Sprintf("%d-%d", low, high)
		if band == bands {
			high, points = full, fmt.Sprint(full)
		}
		count := 0
		for _, total := range totals {
			if low <= total && total <= high {
				count++
			}
		}
		if low <= high {
			bar := strings.Repeat("#", (count*barColumns+len(totals)-1)/len(totals))
			c.printLine("%s", strings.TrimRight(fmt.Sprintf("%11s %4d  %s", points, count, bar), " "))
		}
	}
}
