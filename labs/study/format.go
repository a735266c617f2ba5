// Comparisons as tables, JSON, CSV and SVG.

package study

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"strings"
)

// cells returns the comparison as a table, with its headings in the first row.
func (c *Comparison) cells() [][]string {
	cells := [][]string{{"", "off", "on", "factor"}}
	for _, r := range c.Rows {
		factor := "-"
		if r.Off > 0 {
			factor = number(r.On / r.Off)
		}
		cells = append(cells, []string{string(r.Metric), number(r.Off), number(r.On), factor})
	}
	return cells
}

// number formats a measured value with about three digits.
func number(x float64) string {
	switch {
	case x == 0 || x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.2f", x)
}

func writeJSON(w io.Writer, list []Comparison) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(list)
}

func writeCSV(w io.Writer, list []Comparison) error {
	records := [][]string{{"name", "setting", "metric", "off", "on"}}
	for _, c := range list {
		for _, r := range c.Rows {
			records = append(records, []string{
				c.Name, c.Setting, string(r.Metric), fmt.Sprint(r.Off), fmt.Sprint(r.On),
			})
		}
	}
	return csv.NewWriter(w).WriteAll(records)
}

// The layout of a chart, in pixels.
const (
	chartWidth = 440
	barsLeft   = 130
	longestBar = 200
	barHeight  = 16
)

// darkChart gives a chart the dark colours of package style, if the reader prefers dark pages. The
// selector [rx] matches the background, which is the only rectangle with round corners.
const darkChart = `<style>@media (prefers-color-scheme: dark) { text { fill: #e0e6ee } [rx] { fill: #12161d } }</style>`

// chart returns an SVG picture with two bars for each row. Each pair starts at zero and has its own
// scale.
func chart(list ...Comparison) string {
	var b strings.Builder
	y := 0 // the height of what is drawn so far
	for _, c := range list {
		fmt.Fprintf(&b, `<text x="12" y="%d" font-weight="bold">%s</text>`+"\n", y+22, html.EscapeString(c.Name))
		y += 34
		for _, r := range c.Rows {
			fmt.Fprintf(&b, `<text x="12" y="%d">%s</text>`+"\n", y+barHeight+4, html.EscapeString(string(r.Metric)))
			// bar draws one bar and its label. The greater value of the row gets longestBar.
			bar := func(value float64, side, colour string) {
				width := 1
				if value > 0 {
					width = max(1, int(value/max(r.Off, r.On)*longestBar))
				}
				fmt.Fprintf(&b,
					`<rect x="%d" y="%d" width="%d" height="%d" fill="%s"/><text x="%d" y="%d">%s %s</text>`+"\n",
					barsLeft, y, width, barHeight-2, colour, barsLeft+width+6, y+barHeight-4, number(value), side)
				y += barHeight
			}
			const grey, darkBlue = "#9aa4b1", "#1f6fd0"
			bar(r.Off, "off", grey)
			bar(r.On, "on", darkBlue)
			y += 10
		}
	}
	return fmt.Sprintf(
		`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" `+
			`font-family="sans-serif" font-size="12" fill="#1c2330">`+"\n"+
			`<rect width="%[1]d" height="%[2]d" rx="6" fill="#fff"/>`+"\n"+darkChart+"\n%s</svg>\n",
		chartWidth, y, b.String())
}
