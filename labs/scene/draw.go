// A step is drawn as two SVG panels. The state panel has a row for each node, store, key or client.
// A row has its name, role and term on the left and its boxes on the right. The boxes in all rows
// share one column grid. The message panel is a sequence diagram: it has a vertical line, called a
// lane, for each row that sends or receives, and arrows between the lanes. This file contains the
// layout and the state panel; the message panel is in arrows.go.
//
// Positions are in pixels, and y increases downwards. Unnamed numbers are padding and offsets. The
// elements' classes are defined in drawing.css.

package scene

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"tinykv/internal/screen"
)

// Sizes in pixels. A panel fits on a phone screen. The font is fixed-width, so the width of a
// string follows from its character count.
const (
	panelWidth  = 360.0
	charWidth   = 6.35
	lineHeight  = 13.0
	arrowHeight = 29.0
	rowGap      = 7.0
	smallScale  = 9 / 10.5 // the font size of class small, relative to the normal size
)

const (
	maxArrows = 12 // the maximum number of arrows in a message panel
	colours   = 5  // drawing.css defines classes colour0 to colour4
)

// canvas collects the elements of a picture.
type canvas struct{ strings.Builder }

// add appends markup, like fmt.Fprintf. It escapes string arguments and rounds float64 arguments to
// one decimal place.
func (c *canvas) add(format string, args ...any) {
	for i, arg := range args {
		switch arg := arg.(type) {
		case string:
			args[i] = html.EscapeString(arg)
		case float64:
			// Many positions lie exactly halfway between two rounded values. On arm64 their last
			// bit differs, because Go uses fused multiply-add there. The first rounding removes
			// that bit.
			rounded := math.Round(arg*1e6) / 1e6
			args[i] = strings.TrimSuffix(fmt.Sprintf("%.1f", rounded), ".0")
		}
	}
	fmt.Fprintf(c, format, args...)
}

func (c *canvas) rect(class string, x, y, width, height float64) {
	c.add(`<rect class="%v" x="%v" y="%v" width="%v" height="%v" rx="5"/>`, class, x, y, width, height)
}

func (c *canvas) text(class string, x, y float64, text string) {
	c.add(`<text class="%v" x="%v" y="%v">%v</text>`, class, x, y, text)
}

// mark highlights an area if it has changed.
func (c *canvas) mark(changed bool, x, y, width, height float64) {
	if changed {
		c.rect("mark", x-2.5, y-2.5, width+5, height+5)
	}
}

// widthOf returns the width of text in pixels.
func widthOf(text string) float64 { return float64(len([]rune(text))) * charWidth }

// clip truncates text if it is wider than room.
func clip(text string, room float64) string {
	if widthOf(text) <= room {
		return text
	}
	return string([]rune(text)[:max(0, int(room/charWidth)-1)]) + "…"
}

// wrap breaks text into lines no wider than room.
func wrap(text string, room float64) (lines []string) {
	if text == "" {
		return nil
	}
	for _, line := range screen.Wrap(text, int(room/charWidth), "") {
		lines = append(lines, clip(line, room))
	}
	return lines
}

// layout holds the positions and sizes shared by all steps of a figure, so that when the reader
// goes to the next step, only the things that have changed move.
type layout struct {
	Figure
	names        []string           // the row names
	lanes        []string           // the rows that send or receive
	heights      map[string]float64 // the row heights
	left         float64            // where the first column begins
	first, last  int                // the lowest From and highest To across all boxes
	columns      int                // the number of columns per line; extra boxes wrap to the next line
	boxHeight    float64            // the height of every box; it fits the box with the most lines
	arrowsHeight float64            // the height of the tallest message panel
}

// newLayout measures all steps of a figure and returns a layout that fits each of them.
func newLayout(f Figure) *layout {
	const (
		minLeft      = 76      // the minimum space left of the first column
		leftWithTerm = 111     // space for a name and a term side by side
		noColumnYet  = 1 << 30 // greater than any column, so the first box replaces it
	)
	l := &layout{Figure: f, heights: map[string]float64{}, left: minLeft, first: noColumnYet}
	talks := map[string]bool{} // the rows that send or receive a message
	for _, s := range f.Steps {
		l.arrowsHeight = max(l.arrowsHeight, heightOfArrows(s.Messages))
		for _, m := range s.Messages {
			talks[m.From], talks[m.To] = true, true
		}
		for i, r := range s.Rows {
			if !slices.Contains(l.names, r.Name) {
				l.names = slices.Insert(l.names, min(i, len(l.names)), r.Name)
			}
			l.left = max(l.left, widthOf(r.Role)+26, 1.2*widthOf(r.Name)+18)
			if r.Term > 0 {
				l.left = max(l.left, leftWithTerm)
			}
			for _, b := range r.Boxes {
				l.first = min(l.first, b.From)
				l.last = max(l.last, b.To)
				l.boxHeight = max(l.boxHeight, 7+lineHeight*float64(len(b.Lines)))
			}
		}
	}

	l.columns = l.columnsThatFit()

	// Row heights depend on the sizes above, so they need a second pass.
	for _, s := range f.Steps {
		for _, r := range s.Rows {
			if !s.Wrong { // a buggy program's step may need extra height; only that step gets it
				l.heights[r.Name] = max(l.heights[r.Name], l.rowHeight(r))
			}
		}
	}
	l.lanes = slices.DeleteFunc(slices.Clone(l.names), func(name string) bool { return !talks[name] })
	return l
}

// columnsThatFit returns how many columns fit on a line while leaving each box room for its text.
func (l *layout) columnsThatFit() int {
	const minColumns = 2 // below this, it is better to clip the text
	all := max(1, l.last-l.first)
	columns := all
	for _, s := range l.Steps {
		if len(s.Axis) > 0 {
			return all // each column must stay below its label
		}
		for _, r := range s.Rows {
			for _, b := range r.Boxes {
				for _, line := range b.Lines {
					columnWidth := (widthOf(line) + 4) / float64(b.To-b.From)
					columns = min(columns, max(minColumns, int(l.room()/columnWidth)))
				}
			}
		}
	}
	return columns
}

// room returns the total width of the columns in a line.
func (l *layout) room() float64 { return panelWidth - 5 - l.left }

// inLine returns b with its columns made relative to its line. A box that would span several lines
// keeps only the part on the last one.
func (l *layout) inLine(b Box) Box {
	before := max(0, b.To-1-l.first) / l.columns * l.columns // the columns on earlier lines
	b.From = max(l.first, b.From-before)
	b.To -= before
	return b
}

// heightOfArrows returns the height of a message panel showing these messages, including space for
// the names above the lanes.
func heightOfArrows(messages []Message) float64 {
	return 58 + arrowHeight*float64(len(arrowsOf(messages)))
}

// x returns the horizontal position of a column. The columns evenly divide the space to the right
// of l.left.
func (l *layout) x(column float64) float64 {
	return l.left + (column-float64(l.first))*l.room()/float64(l.columns)
}

// state draws the rows of step i and the legend, and returns their height.
func (l *layout) state(c *canvas, i int) (y float64) {
	step := l.Steps[i]
	before := l.before(i)

	// The axis labels go above the first row.
	y = 6
	if len(step.Axis) > 0 {
		y = 20
	}
	for _, label := range step.Axis {
		if label.X >= float64(l.first) && label.X <= float64(l.last) {
			rightmost := panelWidth - widthOf(label.Text)/2 - 2 // any further right and the label would be cut off
			c.text("aside middle", min(l.x(label.X)-2, rightmost), 12, label.Text)
		}
	}

	// Each row is drawn on a card. If the row has a fault, its card has a tag naming the fault.
	for _, name := range l.names {
		r, old := step.row(name), before.row(name)
		height := max(l.heights[name], l.rowHeight(r))
		if r.Fault == "" {
			c.rect("card", 1, y, panelWidth-2, height)
			c.add(`<g>`)
		} else {
			c.rect("card broken", 1, y, panelWidth-2, height)
			c.rect("tag", 7, y-5.5, widthOf(r.Fault)+8, 12)
			c.text("tag", 11, y+4, r.Fault)
			c.add(`<g class="%v">`, r.Fault)
		}
		l.drawRow(c, r, old, y)
		c.add(`</g>`)
		y += height + rowGap
	}
	return l.legend(c, y)
}

// legend draws the legend with its top at y and returns the y of its bottom edge.
func (l *layout) legend(c *canvas, y float64) float64 {
	changed := Box{Look: "mark", Lines: []string{cmp.Or(l.marks, "changed")}}
	x := 4.0
	for _, sample := range append(slices.Clip(l.Legend), changed) {
		if x+18+widthOf(sample.Lines[0]) > panelWidth { // continue on the next line
			x, y = 4, y+17
		}
		if sample.Look != "" {
			c.rect(fmt.Sprint(sample.Look, " colour", sample.Colour), x, y+2, 13, 11)
			x += 18
		}
		c.text("aside", x, y+11, sample.Lines[0])
		x += 12 + widthOf(sample.Lines[0])
	}
	return y + 17
}

// rowHeight measures a row by drawing it on a throwaway canvas.
func (l *layout) rowHeight(r Row) float64 { return l.drawRow(new(canvas), r, r, 0) }

// drawRow draws the contents of row r and returns its height. old is the same row in the state the
// step is compared with. The parts of r that differ from old are highlighted.
func (l *layout) drawRow(c *canvas, r, old Row, top float64) float64 {
	// The name and term go on the left, with the role below them.
	c.text("name", 9, top+20, r.Name)
	if r.Term > 0 {
		term := fmt.Sprint("term ", r.Term)
		c.mark(r.Term != old.Term, 65, top+11, widthOf(term), 10)
		c.text("term", 65, top+20, term)
	}
	height := 30.0
	if r.Role != "" {
		class := "role"
		if r.Role == "leader" {
			class = "role leads"
		}
		c.mark(r.Role != old.Role, 9, top+27, widthOf(r.Role)+10, 15)
		c.rect(class, 9, top+27, widthOf(r.Role)+10, 15)
		c.text(class, 14, top+38, r.Role)
		height = 49
	}

	// The boxes go on the right.
	y := top + 7
	end := l.first // the column where the previous box ends
	for _, b := range r.Boxes {
		changed := !slices.ContainsFunc(old.Boxes, b.equal)
		b = l.inLine(b)
		// A box that overlaps the previous one goes on a new line: either the line is full or a
		// buggy program has overlapping regions.
		if b.From < end {
			y += l.boxHeight + 5
		}
		end = b.To
		x := l.x(float64(b.From))
		width := l.x(float64(b.To)) - l.x(float64(b.From)) - 4
		class := fmt.Sprint(b.Look, " colour", b.Colour%colours)
		c.mark(changed, x, y, width, l.boxHeight)
		c.rect(class, x, y, width, l.boxHeight)
		for n, line := range b.Lines {
			linesBelowCentre := float64(n) - float64(len(b.Lines)-1)/2
			baseline := y + l.boxHeight/2 + lineHeight*linesBelowCentre + 3.7
			c.text(fmt.Sprint(class, " middle line", n), x+width/2, baseline, clip(line, width))
		}
	}
	if len(r.Boxes) > 0 {
		y += l.boxHeight + 2
	}

	// The note goes below the boxes.
	for _, line := range wrap(r.remark(), panelWidth-l.left-8) {
		c.mark(r.remark() != old.remark(), l.left+1, y+5, widthOf(line), 9)
		c.text("remark", l.left+1, y+13, line)
		y += lineHeight + 2
	}
	return max(height, y+5-top)
}
