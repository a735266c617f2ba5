// Pictures, their colours, and the shapes they all use.

package chart

import (
	"fmt"
	"html"
	"strings"
	"unicode/utf8"

	"tinykv/internal/screen"
)

// Sizes in pixels.
const (
	width      = 500
	margin     = 10
	lineHeight = 16
	charWidth  = 7 // a generous average
)

// styles holds the colours from package style, plus three more for series. Classes c0 to c5 are the
// series colours, in order. It avoids CSS variables because only browsers support them.
const styles = `<style>
svg { color: #1b2430; fill: currentColor; font: 12px Helvetica, Arial, sans-serif }
text, rect, circle, polygon { fill: currentColor }
polyline { fill: none; stroke: currentColor; stroke-linejoin: round }
.page { color: #fff } .faint { color: #5d6878 } .grid { color: #dbe1e9 }
.c0 { color: #8793a3 } .c1 { color: #1f6bb0 } .c2 { color: #d06a12 } .c3 { color: #1a9476 }
.c4 { color: #a04fb5 } .c5 { color: #1b2430 }
.bold { font-weight: bold } .middle { text-anchor: middle } .end { text-anchor: end }
.thick { stroke-width: 2 } .dashed { stroke-dasharray: 4 3 }
.halo { stroke: #fff; stroke-width: 3; stroke-linejoin: round; paint-order: stroke }
@media (prefers-color-scheme: dark) {
  svg, .c5 { color: #e0e6ee } .page { color: #12161d } .faint { color: #98a4b4 } .grid { color: #2f3948 }
  .c0 { color: #7c899b } .c1 { color: #6cb2f0 } .c2 { color: #f2a25c } .c3 { color: #4fd0a8 }
  .c4 { color: #d79be8 } .halo { stroke: #12161d }
}
</style>`

// Picture is one part of an SVG file.
type Picture struct {
	elements []string
	height   int
}

// SVG returns a file with the pictures stacked vertically.
func SVG(pictures ...*Picture) string {
	var body strings.Builder
	height := 0
	for _, p := range pictures {
		fmt.Fprintf(&body, "<g transform=\"translate(0 %d)\">\n%s\n</g>\n", height, strings.Join(p.elements, "\n"))
		height += p.height + margin
	}
	const file = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d">
%[3]s
<rect class="page" width="%[1]d" height="%[2]d" rx="6"/>
%[4]s</svg>
`
	return fmt.Sprintf(file, width, height, styles, body.String())
}

// newPicture returns a picture with a title and a word-wrapped caption.
func newPicture(title, caption string) *Picture {
	const captionColumns = 86
	p := &Picture{height: margin + lineHeight}
	p.text(margin, p.height, "bold", title)
	for _, line := range screen.Wrap(caption, captionColumns, "") {
		p.height += lineHeight
		p.text(margin, p.height, "faint", line)
	}
	return p
}

// legend adds lines naming the series, starting at left. It skips a series without a name.
func (p *Picture) legend(left int, names ...string) {
	p.height += lineHeight + 4
	x := left
	for i, name := range names {
		if name == "" {
			continue
		}
		if x+textWidth(name) > width {
			x = left
			p.height += lineHeight
		}
		p.rect(x, p.height-9, 10, 10, colour(i))
		p.text(x+13, p.height, "", name)
		x += 18 + textWidth(name)
	}
}

// colour returns the class of the i-th series.
func colour(i int) string { return fmt.Sprint("c", i) }

func textWidth(text string) int { return charWidth * utf8.RuneCountInString(text) }

func (p *Picture) add(format string, args ...any) {
	p.elements = append(p.elements, fmt.Sprintf(format, args...))
}

func (p *Picture) text(x, y int, class, text string) {
	p.add(`<text x="%d" y="%d" class="%s">%s</text>`, x, y, class, html.EscapeString(text))
}

func (p *Picture) rect(x, y, w, h int, class string) {
	p.add(`<rect x="%d" y="%d" width="%d" height="%d" class="%s"/>`, x, y, w, h, class)
}

// line connects points, which are given as x, y, x, y and so on.
func (p *Picture) line(class string, points ...int) {
	p.add(`<polyline points="%s" class="%s"/>`, strings.Trim(fmt.Sprint(points), "[]"), class)
}

// Number formats a measured value to about three digits.
func Number(x float64) string {
	switch {
	case x == 0 || x >= 99.95:
		return fmt.Sprintf("%.0f", x)
	case x >= 9.995:
		return fmt.Sprintf("%.1f", x)
	case x >= 0.0005 && x < 0.005:
		return fmt.Sprintf("%.3f", x)
	}
	return fmt.Sprintf("%.2f", x)
}
