// The two panels of a step, as SVG: its messages, and the state after them.

package scene

import (
	"cmp"
	"fmt"
	"html"
	"slices"
	"strings"
)

// Sizes in pixels. A panel fits a phone. Notation has a font of fixed width, so that its length is
// known.
const (
	panelWidth  = 360.0
	charWidth   = 6.35
	lineHeight  = 13.0
	arrowHeight = 29.0
	rowGap      = 7.0
	maxArrows   = 12
	colours     = 5 // in drawing.css
)

// canvas collects the elements of a picture.
type canvas struct{ strings.Builder }

// add adds markup. It escapes strings, and rounds numbers.
func (c *canvas) add(format string, args ...any) {
	for i, arg := range args {
		switch arg := arg.(type) {
		case string:
			args[i] = html.EscapeString(arg)
		case float64:
			args[i] = strings.TrimSuffix(fmt.Sprintf("%.1f", arg), ".0")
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

// mark highlights an area, if it has changed.
func (c *canvas) mark(changed bool, x, y, width, height float64) {
	if changed {
		c.rect("mark", x-2.5, y-2.5, width+5, height+5)
	}
}

func widthOf(text string) float64 { return float64(len([]rune(text))) * charWidth }

// clip shortens a text that is wider than the room for it.
func clip(text string, room float64) string {
	if widthOf(text) <= room {
		return text
	}
	return string([]rune(text)[:max(0, int(room/charWidth)-1)]) + "…"
}

// wrap breaks a text into lines that fit the room.
func wrap(text string, room float64) (lines []string) {
	for word := range strings.FieldsSeq(text) {
		last := len(lines) - 1
		fitsLastLine := last >= 0 && widthOf(lines[last]+" "+word) <= room
		if fitsLastLine {
			lines[last] += " " + word
		} else {
			lines = append(lines, clip(word, room))
		}
	}
	return lines
}

// layout is the same for all steps of a figure, so that nothing moves unless it changes.
type layout struct {
	Figure
	names        []string           // the names of the rows
	lanes        []string           // the rows that send or receive
	heights      map[string]float64 // the heights of the rows
	left         float64            // where the first column begins
	first, last  int                // columns
	boxHeight    float64
	arrowsHeight float64
}

func newLayout(f Figure) *layout {
	l := &layout{Figure: f, heights: map[string]float64{}, left: 76, first: 1 << 30}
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
				l.left = max(l.left, 111)
			}
			for _, b := range r.Boxes {
				l.first = min(l.first, b.From)
				l.last = max(l.last, b.To)
				l.boxHeight = max(l.boxHeight, 7+lineHeight*float64(len(b.Lines)))
			}
		}
	}
	for _, s := range f.Steps {
		for _, r := range s.Rows {
			if !s.Wrong { // a wrong step may make a row higher, but only while it is shown
				l.heights[r.Name] = max(l.heights[r.Name], l.rowHeight(r))
			}
		}
	}
	l.lanes = slices.DeleteFunc(slices.Clone(l.names), func(name string) bool { return !talks[name] })
	return l
}

// heightOfArrows returns the height of a panel with these messages, and the names of the lanes.
func heightOfArrows(messages []Message) float64 {
	return 58 + arrowHeight*float64(len(arrowsOf(messages)))
}

// x returns the position of a column.
func (l *layout) x(column float64) float64 {
	return l.left + (column-float64(l.first))*(panelWidth-5-l.left)/float64(max(1, l.last-l.first))
}

// state draws the rows of step i and the legend, and returns their height.
func (l *layout) state(c *canvas, i int) (y float64) {
	step := l.Steps[i]
	before := l.before(i)
	y = 6
	if len(step.Axis) > 0 {
		y = 20
	}
	for _, label := range step.Axis {
		if label.X >= float64(l.first) && label.X <= float64(l.last) {
			c.text("aside middle", min(l.x(label.X)-2, panelWidth-widthOf(label.Text)/2-2), 12, label.Text)
		}
	}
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

// legend draws the legend at height y, and returns the height of its lower edge.
func (l *layout) legend(c *canvas, y float64) float64 {
	changed := Box{Look: "mark", Lines: []string{"changed"}}
	x := 4.0
	for _, sample := range append(slices.Clip(l.Legend), changed) {
		if x+18+widthOf(sample.Lines[0]) > panelWidth {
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

// rowHeight measures a row by drawing it on a canvas that is thrown away.
func (l *layout) rowHeight(r Row) float64 { return l.drawRow(new(canvas), r, r, 0) }

// drawRow draws the content of a row, marks what the old row lacks, and returns the height.
func (l *layout) drawRow(c *canvas, r, old Row, top float64) float64 {
	c.text("name", 9, top+20, r.Name)
	if r.Term > 0 {
		term := fmt.Sprint("term ", r.Term)
		c.mark(r.Term != old.Term, 65, top+11, widthOf(term), 10)
		c.text("aside", 65, top+20, term)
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

	y := top + 7
	end := l.first // the column at which the previous box ends
	for _, b := range r.Boxes {
		if b.From < end { // only a wrong program has regions that overlap
			y += l.boxHeight + 5
		}
		end = b.To
		x := l.x(float64(b.From))
		width := l.x(float64(b.To)) - l.x(float64(b.From)) - 4
		class := fmt.Sprint(b.Look, " colour", b.Colour%colours)
		c.mark(!slices.ContainsFunc(old.Boxes, b.equal), x, y, width, l.boxHeight)
		c.rect(class, x, y, width, l.boxHeight)
		for n, line := range b.Lines {
			baseline := y + l.boxHeight/2 + lineHeight*(float64(n)-float64(len(b.Lines)-1)/2) + 3.7
			c.text(fmt.Sprint(class, " middle line", n), x+width/2, baseline, clip(line, width))
		}
	}
	if len(r.Boxes) > 0 {
		y += l.boxHeight + 2
	}
	for _, line := range wrap(r.Note, panelWidth-l.left-8) {
		c.mark(r.Note != old.Note, l.left+1, y+5, widthOf(line), 9)
		c.text("remark", l.left+1, y+13, line)
		y += lineHeight + 2
	}
	return max(height, y+5-top)
}

// arrow stands for equal messages that follow each other, from one sender or to one receiver.
type arrow []Message

// arrowsOf groups messages into at most maxArrows arrows. If there are more, the last arrow only
// says how many are left out.
func arrowsOf(messages []Message) (arrows []arrow) {
	for _, m := range messages {
		last := len(arrows) - 1
		if last >= 0 && arrows[last].takes(m) {
			arrows[last] = append(arrows[last], m)
		} else {
			arrows = append(arrows, arrow{m})
		}
	}
	if more := len(arrows) - maxArrows; more > 0 {
		from := arrows[maxArrows-1][0].From
		summary := Message{From: from, To: from, Text: fmt.Sprintf("… and %d more", more+1)}
		arrows = append(arrows[:maxArrows-1], arrow{summary})
	}
	return arrows
}

// takes reports whether the arrow can stand for m too.
func (a arrow) takes(m Message) bool {
	sameSender, sameReceiver := true, true
	for _, other := range a {
		if other == m || other.Text != m.Text {
			return false
		}
		sameSender = sameSender && other.From == m.From
		sameReceiver = sameReceiver && other.To == m.To && other.Fate == m.Fate
	}
	return sameSender || sameReceiver
}

// messages draws the messages of step i between lanes, in which time runs down.
func (l *layout) messages(c *canvas, i int, height float64) {
	step := l.Steps[i]
	width := panelWidth / float64(max(1, len(l.lanes)))
	x := func(name string) float64 { return (float64(slices.Index(l.lanes, name)) + .5) * width }
	for _, name := range l.lanes {
		class := "lane"
		if step.row(name).Fault != "" {
			class = "lane broken"
		}
		c.add(`<path class="%v" d="M%v 27V%v"/>`, class, x(name), height-4)
		c.text("name middle", x(name), 19, name)
	}
	for n, a := range arrowsOf(step.Messages) {
		y := 56 + arrowHeight*float64(n)
		low, high := panelWidth, 0.0
		c.add(`<g class="message" style="--order:%v">`, n)
		for _, m := range a {
			from, to := x(m.From), x(m.To)
			low, high = min(low, from, to), max(high, from, to)
			if from != to {
				drawArrow(c, from, to, y, m.Fate)
			}
		}
		text := a[0].Text
		fate := a[0].Fate
		fatesDiffer := slices.ContainsFunc(a, func(m Message) bool { return m.Fate != fate })
		if fate != "" && !fatesDiffer {
			text += " (" + fate + ")"
		}
		text = clip(text, panelWidth-14)
		half := widthOf(text)/2 + 5
		middle := min(max((low+high)/2, half+1), panelWidth-half-1)
		if low == high { // an event within one lane has no arrow
			c.rect("event", middle-half, y-16, 2*half, 19)
			y += 4.5
		} else {
			c.rect("behind", middle-half+3, y-18, 2*half-6, 13)
		}
		c.text("middle", middle, y-7.5, text)
		c.add(`</g>`)
	}
}

// drawArrow draws a message. One that doesn't arrive ends early: at a cross, or at a circle if it
// is delayed.
func drawArrow(c *canvas, from, to, y float64, fate string) {
	sign := float64(cmp.Compare(to, from))
	if fate != "" {
		to -= 20 * sign
	}
	c.add(`<g class="arrow %v"><circle cx="%v" cy="%v" r="2.5"/><path d="M%v %vH%v"/>`,
		fate, from, y, from, y, to-2*sign)
	switch fate {
	case "":
		c.add(`<path class="tip" d="M%v %vl%v -4v8z"/>`, to-sign, y, -8*sign)
	case "lost":
		c.add(`<path class="cross" d="M%v %vl8 8m0 -8l-8 8"/>`, to-4, y-4)
	default:
		c.add(`<circle class="cross" cx="%v" cy="%v" r="4"/>`, to+2*sign, y)
	}
	c.add(`<circle class="packet" cx="%v" cy="%v" r="4.5" style="--way:%vpx"/></g>`, from, y, to-from)
}
