// Predicted gains next to measured ones.

package chart

import "math"

// Gain is the factor by which an optimization improves a figure.
type Gain struct {
	Simulated       float64 // NaN if the simulator has no prediction
	Real            float64
	Lowest, Highest float64 // the range over the pairs of real runs
	Missed          bool    // the prediction is too far from the measurement
}

// GainRow holds one gain per panel.
type GainRow struct {
	Name    string
	Further bool // another figure for the optimization in the row above
	Gains   []Gain
}

// The columns of Gains, in pixels.
const gainsLeft, gainNumberWidth = 140, 31

var gainAxis = Axis{Log: true, Ticks: []Tick{{0.5, ""}, {1, "1"}, {2, "2"}, {4, "4"}, {8, "8"}, {16, "16"}, {32, ""}}}

// Gains draws panels side by side, with a ring for each prediction and a dot for each measurement.
func Gains(title, caption string, panels []string, rows []GainRow) *Picture {
	p := newPicture(title, caption)
	top := p.height + 2*lineHeight + 8
	p.height = top + len(rows)*lineHeight + 4
	for i, r := range rows {
		y := top + (i+1)*lineHeight
		if r.Further {
			p.text(2*margin, y, "faint", r.Name)
			continue
		}
		p.line("grid", margin, y-barHeight, width-margin, y-barHeight)
		p.text(margin, y, "", r.Name)
	}

	each := (width - gainsLeft) / len(panels)
	for panel, name := range panels {
		left := gainsLeft + panel*each
		right := left + each - margin
		length := right - left - 2*gainNumberWidth - 4
		x := func(v float64) int { return left + min(max(gainAxis.pixel(v, length), 0), length) }

		p.text(left, top-lineHeight, "bold", name)
		p.text(right-gainNumberWidth, top, "faint end", "sim.")
		p.text(right, top, "faint end", "real")
		for _, t := range gainAxis.Ticks[1:] {
			p.line("grid", x(t.Value), top+4, x(t.Value), p.height)
			p.text(x(t.Value), top, "faint middle", t.Label)
		}
		for i, r := range rows {
			p.gain(r.Gains[panel], x, right, top+(i+1)*lineHeight)
		}
	}
	return p
}

// gain draws a gain's marks at the positions that x returns, with its numbers ending at right.
func (p *Picture) gain(g Gain, x func(float64) int, right, baseline int) {
	y := baseline - 4
	if !math.IsNaN(g.Simulated) {
		p.add(`<circle cx="%d" cy="%d" r="5" style="fill: none; stroke: currentColor"/>`, x(g.Simulated), y)
		p.text(right-gainNumberWidth, baseline, "end", Number(g.Simulated))
	}
	class := colour(1)
	if g.Missed {
		class = "bold " + colour(2)
	}
	p.line("thick "+class, x(g.Lowest), y, x(g.Highest), y)
	p.add(`<circle cx="%d" cy="%d" r="3" class="%s"/>`, x(g.Real), y, class)
	p.text(right, baseline, "end "+class, Number(g.Real))
}
