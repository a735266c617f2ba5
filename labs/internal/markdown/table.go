// Tables.

package markdown

import (
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"

	"tinykv/internal/screen"
)

// cellGap separates adjacent cells.
const cellGap = "  "

// table returns the lines of a table, with its cells word-wrapped. If the longest words don't fit
// side by side, each row becomes a list item.
func (f formatter) table(n ast.Node, columns int) []string {
	var rows [][]string // the first is the header
	for row := n.FirstChild(); row != nil; row = row.NextSibling() {
		var cells []string
		for cell := row.FirstChild(); cell != nil; cell = cell.NextSibling() {
			text := f.inline(cell)
			if len(rows) == 0 {
				text = f.styled(bold, text)
			}
			cells = append(cells, text)
		}
		rows = append(rows, cells)
	}
	widths, fits := columnWidths(rows, columns)
	if !fits {
		return rowsAsItems(rows, columns)
	}

	var blocks [][]string
	for _, cells := range rows {
		blocks = append(blocks, rowLines(cells, widths))
	}
	hasWrapped := slices.ContainsFunc(blocks, func(lines []string) bool { return len(lines) > 1 })
	var rules []string
	for _, width := range widths {
		rules = append(rules, strings.Repeat("─", width))
	}
	lines := append(blocks[0], strings.Join(rules, cellGap))
	for i, block := range blocks[1:] {
		if hasWrapped && i > 0 {
			lines = append(lines, "")
		}
		lines = append(lines, block...)
	}
	return lines
}

// columnWidths returns the width of each column and reports whether the table fits. It narrows the
// widest column first, but never makes a column narrower than its longest word.
func columnWidths(rows [][]string, columns int) (widths []int, fits bool) {
	const leastProse = 16 // a narrower column would have one word per line
	widths = make([]int, len(rows[0]))
	least := make([]int, len(widths))
	for _, cells := range rows {
		for i, cell := range cells {
			widths[i] = max(widths[i], screen.Width(cell))
			for _, line := range screen.Wrap(cell, leastProse, "") {
				least[i] = max(least[i], screen.Width(line))
			}
		}
	}
	excess := len(cellGap)*(len(widths)-1) - columns
	for _, width := range widths {
		excess += width
	}
	for ; excess > 0; excess-- {
		widest := -1
		for i, width := range widths {
			if width > least[i] && (widest < 0 || width > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return nil, false
		}
		widths[widest]--
	}
	return widths, true
}

// rowLines returns the lines of a row, with its cells side by side.
func rowLines(cells []string, widths []int) (lines []string) {
	start := 0 // the column where the cell starts
	for i, cell := range cells {
		for j, text := range screen.Wrap(cell, widths[i], "") {
			if j == len(lines) {
				lines = append(lines, "")
			}
			if text != "" {
				lines[j] = screen.Pad(lines[j], start) + text
			}
		}
		start += widths[i] + len(cellGap)
	}
	return lines
}

// rowsAsItems returns each row as a list item, with each cell preceded by its column header.
func rowsAsItems(rows [][]string, columns int) (lines []string) {
	const marker = "- "
	for _, cells := range rows[1:] {
		var item []string
		for i, cell := range cells {
			if name := rows[0][i]; name != "" && cell != "" {
				cell = name + ": " + cell
			}
			if cell != "" {
				item = append(item, screen.Wrap(cell, columns-len(marker), "  ")...)
			}
		}
		lines = append(lines, hang(marker, item)...)
	}
	return lines
}
