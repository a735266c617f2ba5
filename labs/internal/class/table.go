// The table of grades, as a CSV file for a spreadsheet.

package class

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tinykv/internal/sys/atomicfile"
	"tinykv/labs/internal/report"
)

// writeTable writes the current results to the table, and to the site's sheet if there is one.
func (c *class) writeTable() error {
	header := []string{"student", "points"}
	for _, s := range c.Stages {
		header = append(header, s.ID)
	}
	rows := [][]string{append(header, "status", "notes", "id")}
	for _, s := range c.students {
		rows = append(rows, c.row(s))
	}
	if c.sheet != nil {
		for _, name := range c.sheet.absent {
			noPoints := make([]string, 1+len(c.Stages))
			rows = append(rows, slices.Concat([]string{asText(name)}, noPoints, []string{"no submission", "", ""}))
		}
		if err := c.writeCSV(sheetFile, c.sheet.filled(c.results, c.maxPoints()), c.sheet.separator); err != nil {
			return err
		}
	}
	return c.writeCSV(TableFile, rows, ',')
}

func (c *class) writeCSV(name string, rows [][]string, separator rune) error {
	text := bytes.NewBufferString("\ufeff") // without a byte order mark, Excel assumes a legacy encoding
	w := csv.NewWriter(text)
	w.Comma, w.UseCRLF = separator, true
	if err := w.WriteAll(rows); err != nil {
		return err
	}
	return c.write(name, text.Bytes())
}

// write replaces a file in the output directory.
func (c *class) write(name string, content []byte) error {
	file := filepath.Join(c.Out, name)
	err := os.MkdirAll(c.Out, 0o755)
	if err == nil {
		err = atomicfile.WriteFile(file, content, 0o644)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	return nil
}

// row returns a student's cells.
func (c *class) row(s *student) []string {
	r := c.results[s]
	points := make([]string, 1+len(c.Stages))
	status := "graded"
	var notes []string
	switch {
	case r == nil:
		status, notes = "waiting", []string{"the run ended before this student's turn: run the same command again"}
	case r.NotGraded != "":
		status, notes = "not graded", []string{r.NotGraded}
	default:
		notes = r.Notices
		if r.CutShort {
			status = "cut short"
		}
		points[0] = strconv.Itoa(r.total())
		for i, stage := range c.Stages {
			points[1+i] = strconv.Itoa(r.Points[stage.ID])
		}
	}
	if s.isLate {
		notes = slices.Concat([]string{"late"}, notes)
	}
	if c.sheet != nil && slices.Contains(c.sheet.unlisted, s.name) {
		notes = slices.Concat([]string{"not in the sheet"}, notes)
	}
	if s.dir != s.name {
		notes = slices.Concat(notes, []string{"the results are in the folder " + s.dir})
	}
	row := append([]string{asText(s.name)}, points...)
	return append(row, status, asText(strings.Join(notes, " | ")), asText(s.id))
}

// formula matches a character that makes a cell a formula, and what precedes it. Where the list
// separator is a semicolon, Excel begins a new cell after one.
var formula = regexp.MustCompile(`(^|;)([\s"]*[-+=@＝＋－＠])`)

// asText returns a cell on one line that a spreadsheet shows as text.
func asText(text string) string {
	const maxLength = 10_000 // Excel allows 32,767 characters
	line := report.Cut(strings.Join(strings.Fields(text), " "), maxLength)
	return formula.ReplaceAllString(line, "$1'$2")
}
