// Command results: text for people, JSON for programs. Keys and values are escaped in both.

package shell

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"tinykv/internal/screen"
	"tinykv/kv/client"
)

// result is what a command returns. The shell prints its text, or its JSON encoding with --json.
// The text has no trailing newline.
type result interface {
	text() string
}

// isData reports whether a result contains the user's values. Line wrapping would alter them.
func isData(res result) bool {
	switch res.(type) {
	case value, values, pairs, swapResult, mvccResult:
		return true
	}
	return false
}

// okResult is the result of a command that only reports success.
type okResult struct {
	OK bool `json:"ok"`
}

func (okResult) text() string { return "OK" }

// textResult is free-form text.
type textResult struct {
	Text string `json:"text"`
}

func (m textResult) text() string { return m.Text }

// object is a JSON object. Its values are not formatted: sizes are in bytes, and nil means unknown.
type object map[string]any

// report is a result whose text is formatted for people and whose JSON holds the plain values.
type report struct {
	shown  string
	values object
}

func (r report) text() string { return r.shown }

// MarshalJSON implements json.Marshaler.
func (r report) MarshalJSON() ([]byte, error) { return json.Marshal(r.values) }

// list returns s, or an empty slice if s is nil, so that its JSON is never null.
func list[T any](s []T) []T { return append([]T{}, s...) }

// value is the result of reading a key: its quoted value, or the fact that it has none.
type value struct {
	Found bool    `json:"found"`
	Value *string `json:"value,omitempty"`
}

func newValue(b []byte, found bool) value {
	if !found {
		return value{}
	}
	text := Quote(b)
	return value{Found: true, Value: &text}
}

func (v value) text() string {
	if !v.Found {
		return "(not found)"
	}
	return *v.Value
}

// pair is a key, with its value if it was found and requested.
type pair struct {
	Key   string  `json:"key"`
	Value *string `json:"value,omitempty"`
}

func newPair(p client.Pair, keyOnly bool) pair {
	shown := pair{Key: Quote(p.Key)}
	if !keyOnly {
		text := Quote(p.Value)
		shown.Value = &text
	}
	return shown
}

// pairs is the result of a scan.
type pairs struct {
	Pairs []pair `json:"pairs"`
	More  bool   `json:"more"` // the limit was reached
	hint  string // how to see more
}

func (p pairs) text() string {
	rows := make([][]string, 0, len(p.Pairs))
	for _, row := range p.Pairs {
		cells := []string{row.Key}
		if row.Value != nil {
			cells = append(cells, *row.Value)
		}
		rows = append(rows, cells)
	}
	count := plural(len(p.Pairs), "pair")
	if p.More {
		count += ", more: " + p.hint
	}
	return joinLines(alignColumns(rows), "("+count+")")
}

// values is the result of batch-get.
type values struct {
	Values []pair `json:"values"`
}

func (v values) text() string {
	var rows [][]string
	for _, p := range v.Values {
		shown := "(not found)"
		if p.Value != nil {
			shown = *p.Value
		}
		rows = append(rows, []string{p.Key, shown})
	}
	return alignColumns(rows)
}

// wideCell is the width above which a cell doesn't widen its column. Otherwise one long key would
// pad every row.
const wideCell = 64

// alignColumns returns the rows as lines with aligned columns.
func alignColumns(rows [][]string) string {
	var widths []int
	for _, cells := range rows {
		for i, cell := range cells {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			// the last cell in a row needs no padding
			if i+1 < len(cells) && screen.Width(cell) <= wideCell {
				widths[i] = max(widths[i], screen.Width(cell))
			}
		}
	}
	var lines []string
	for _, cells := range rows {
		var line strings.Builder
		for i, cell := range cells {
			if i+1 == len(cells) {
				line.WriteString(cell)
			} else {
				line.WriteString(screen.Pad(cell, widths[i]) + "  ")
			}
		}
		lines = append(lines, strings.TrimRight(line.String(), " "))
	}
	return strings.Join(lines, "\n")
}

// splitColumns is like alignColumns, but columns that don't fit in width continue in a table below,
// which repeats the first column.
func splitColumns(rows [][]string, width int) string {
	const least = 2 // the first column plus one more
	for n := len(rows[0]); ; n-- {
		var left, right [][]string
		for _, cells := range rows {
			cut := min(n, len(cells))
			left = append(left, cells[:cut])
			right = append(right, slices.Concat(cells[:1], cells[cut:]))
		}
		text := alignColumns(left)
		isTooWide := func(line string) bool { return screen.Width(line) > width }
		switch {
		case n > least && slices.ContainsFunc(strings.Split(text, "\n"), isTooWide):
		case n == len(rows[0]):
			return text
		default:
			return text + "\n\n" + splitColumns(right, width)
		}
	}
}

// joinLines joins the non-empty parts.
func joinLines(parts ...string) string {
	var kept []string
	for _, p := range parts {
		if p != "" {
			kept = append(kept, p)
		}
	}
	return strings.Join(kept, "\n")
}

// plural returns a number with its noun, such as "1 pair" or "2 pairs".
func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
