// A step's message panel. See draw.go for the units and layout.

package scene

import (
	"cmp"
	"fmt"
	"slices"
)

// arrow is one line in the message panel. It represents consecutive messages with the same text
// that all share a sender or all share a receiver.
type arrow []Message

// arrowsOf groups messages into at most maxArrows arrows. If there are more, the last arrow just
// says how many were omitted.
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

// takes reports whether the arrow can also represent m.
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

// messages draws the message panel for step i. Time runs from top to bottom.
func (l *layout) messages(c *canvas, i int, height float64) {
	step := l.Steps[i]
	laneWidth := panelWidth / float64(max(1, len(l.lanes)))
	x := func(name string) float64 { return (float64(slices.Index(l.lanes, name)) + .5) * laneWidth }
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
		low, high := panelWidth, 0.0 // the positions of the arrow's leftmost and rightmost lanes
		c.add(`<g class="message" style="--order:%v">`, n)
		for _, m := range a {
			from, to := x(m.From), x(m.To)
			low, high = min(low, from, to), max(high, from, to)
			if from != to {
				drawArrow(c, from, to, y, m.Fate)
			}
		}

		// The text is centred over the arrow but stays inside the panel.
		text := a[0].Text
		fate := a[0].Fate
		fatesDiffer := slices.ContainsFunc(a, func(m Message) bool { return m.Fate != fate })
		if fate != "" && !fatesDiffer {
			text += " (" + fate + ")"
		}
		const room = panelWidth - 14
		class, scale := "middle", 1.0
		if widthOf(text) > room {
			class, scale = "middle small", smallScale
		}
		text = clip(text, room/scale)
		half := scale*widthOf(text)/2 + 5
		middle := min(max((low+high)/2, half+1), panelWidth-half-1)
		if low == high { // an event within one lane has no arrow
			c.rect("event", middle-half, y-16, 2*half, 19)
			y += 4.5
		} else {
			c.rect("behind", middle-half+3, y-18, 2*half-6, 13)
		}
		c.text(class, middle, y-7.5, text)
		c.add(`</g>`)
	}
}

// drawArrow draws a message between the lanes at positions from and to. A message that doesn't
// arrive stops short of its lane, ending in a cross if it is lost or a circle if it is delayed.
func drawArrow(c *canvas, from, to, y float64, fate string) {
	sign := float64(cmp.Compare(to, from)) // 1 if the arrow points right, -1 if it points left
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

	// page.css animates this circle so that it travels along the arrow.
	c.add(`<circle class="packet" cx="%v" cy="%v" r="4.5" style="--way:%vpx"/></g>`, from, y, to-from)
}
