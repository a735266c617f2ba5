// Reports and their formats for programs and browsers: JSON, CSV and HTML.

package study

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"math"
	"slices"
	"strings"

	"tinykv/internal/style"
	"tinykv/labs/study/chart"
)

// report is the result of one or more studies.
type report struct {
	tables   []table
	pictures []*chart.Picture
}

func (r *report) append(more report) {
	r.tables = append(r.tables, more.tables...)
	r.pictures = append(r.pictures, more.pictures...)
}

// table holds measurements. A NaN or infinite value counts as missing.
type table struct {
	Name, Setting string
	Heading       string // the heading for the row labels; may be empty
	Columns       []string
	Rows          []row
	Hidden        int    // this many columns at the end appear only in JSON and CSV
	Footer        string // a text chart for the terminal; may be empty
	Judged        string // the column that the rows' notes are about; "" means the whole row
}

type row struct {
	Label  string
	Values []float64 // one per column
	Note   string
}

func (t *table) add(label, note string, values ...float64) {
	t.Rows = append(t.Rows, row{Label: label, Values: values, Note: note})
}

func isMissing(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }

// cells returns the table as text, with the headings in the first row and the notes in the last
// column.
func (t *table) cells() [][]string {
	shown := len(t.Columns) - t.Hidden
	notes := either(t.Judged != "", "on against off", "")
	cells := [][]string{slices.Concat([]string{t.Heading}, t.Columns[:shown], []string{notes})}
	for _, r := range t.Rows {
		line := []string{r.Label}
		for _, v := range r.Values[:shown] {
			line = append(line, either(isMissing(v), "-", chart.Number(v)))
		}
		cells = append(cells, append(line, r.Note))
	}
	return cells
}

// record is one number in a table. For every study, the JSON and CSV output is a list of records.
type record struct {
	Name    string  `json:"name"`
	Setting string  `json:"setting"`
	Row     string  `json:"row"`
	Column  string  `json:"column"`
	Value   float64 `json:"value"`
	Note    string  `json:"note,omitempty"`
}

// records returns the numbers that are not missing.
func (r *report) records() []record {
	records := []record{}
	for _, t := range r.tables {
		for _, row := range t.Rows {
			for i, v := range row.Values {
				isAboutRow := t.Judged == "" || strings.HasSuffix(row.Note, "overloaded")
				note := either(isAboutRow || t.Judged == t.Columns[i], row.Note, "")
				if !isMissing(v) {
					records = append(records, record{t.Name, t.Setting, row.Label, t.Columns[i], v, note})
				}
			}
		}
	}
	return records
}

func (r *report) writeJSON(w io.Writer) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(r.records())
}

func (r *report) writeCSV(w io.Writer) error {
	lines := [][]string{{"name", "setting", "row", "column", "value", "note"}}
	for _, c := range r.records() {
		value := fmt.Sprintf("%.6g", c.Value)
		lines = append(lines, []string{asText(c.Name), c.Setting, asText(c.Row), asText(c.Column), value, c.Note})
	}
	return csv.NewWriter(w).WriteAll(lines)
}

// asText keeps a spreadsheet from taking a label such as "+ pipelining" for a formula.
func asText(label string) string {
	return either(strings.IndexAny(label, "=+-@") == 0, "'", "") + label
}

const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>TinyKV study</title>
<style>%s
main { max-width: 76rem; margin: auto; padding: .5rem; }
svg { width: 37rem; max-width: 100%%; height: auto; vertical-align: top; }
table { display: block; overflow-x: auto; border-collapse: collapse; white-space: nowrap; }
td { padding: .2rem .6rem; text-align: right; border-bottom: 1px solid var(--line); }
td:first-child, td:last-child { text-align: left; }
tr:first-child { color: var(--faint); }
</style>
<header><h1 class="brand">TinyKV study</h1></header>
<main>
%s</main>
</html>
`

// html returns a self-contained page.
func (r *report) html() string {
	var b strings.Builder
	for _, p := range r.pictures {
		b.WriteString(chart.SVG(p))
	}
	for _, t := range r.tables {
		fmt.Fprintf(&b, "<p><b>%s</b>: %s</p>\n<table>\n", html.EscapeString(t.Name), html.EscapeString(t.Setting))
		for _, line := range t.cells() {
			b.WriteString("<tr>")
			for _, cell := range line {
				fmt.Fprintf(&b, "<td>%s</td>", html.EscapeString(cell))
			}
			b.WriteString("</tr>\n")
		}
		b.WriteString("</table>\n")
	}
	return fmt.Sprintf(page, style.CSS, b.String())
}
