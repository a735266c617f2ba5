// Curves and their axes.

package chart

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Plot is a coordinate system with one curve per series.
type Plot struct {
	X, Y   Axis
	Curves []Curve
}

// Curve holds the coordinates of a curve's points. A point with a NaN or infinite coordinate is
// left out.
type Curve struct {
	X, Y []float64

	// Colour is the curve's position in the legend; 0 means its position in the plot. Curves in the
	// first colour are always dashed, so that two series differ even without colour.
	Colour int
	Dashed bool
}

// finite returns the curve without the points that can't be drawn.
func (c Curve) finite() Curve {
	kept := Curve{Colour: c.Colour, Dashed: c.Dashed}
	for i := range c.X {
		if sum := c.X[i] + c.Y[i]; !math.IsNaN(sum) && !math.IsInf(sum, 0) {
			kept.X = append(kept.X, c.X[i])
			kept.Y = append(kept.Y, c.Y[i])
		}
	}
	return kept
}

// Axis runs from its first tick to its last. An axis without ticks is fitted to the curves.
type Axis struct {
	Name  string
	Log   bool // if false, a fitted axis is logarithmic only if its values are far apart
	Ticks []Tick
}

// Tick is a labelled value.
type Tick struct {
	Value float64
	Label string
}

const (
	plotHeight = 120 // in pixels, excluding labels
	maxDots    = 12  // a curve with more points has no dots
	logRatio   = 30  // an axis whose values differ by more than this factor is logarithmic
)

// Plots draws plots in rows of two, or a single plot at full width.
func Plots(title, caption string, series []string, plots ...Plot) *Picture {
	const labelsLeft, labelsRight = 44, 22
	each := width / min(2, len(plots))
	p := newPicture(title, caption)
	p.legend(margin, series...)
	for row := range slices.Chunk(plots, 2) {
		top := p.height + 2*lineHeight + 6
		for i, plot := range row {
			p.plot(plot, i*each+labelsLeft, top, each-labelsLeft-labelsRight)
		}
		p.height = top + plotHeight + 2*lineHeight
	}
	return p
}

func (p *Picture) plot(plot Plot, left, top, w int) {
	var xs, ys []float64
	var curves []Curve
	for _, c := range plot.Curves {
		c = c.finite()
		curves = append(curves, c)
		xs = append(xs, c.X...)
		ys = append(ys, c.Y...)
	}
	plot.X.fit(xs)
	plot.Y.fit(ys)
	x, y := p.axes(&plot, left, top, w)

	for series, c := range curves {
		if len(c.X) == 0 {
			continue // the series is not in this plot
		}
		series = cmp.Or(c.Colour, series)
		var points []int
		for i := range c.X {
			points = append(points, x(c.X[i]), y(c.Y[i]))
			if len(c.X) <= maxDots {
				p.add(`<circle cx="%d" cy="%d" r="3" class="%s"/>`, x(c.X[i]), y(c.Y[i]), colour(series))
			}
		}
		class := "thick " + colour(series)
		if series == 0 || c.Dashed {
			class += " dashed"
		}
		p.line(class, points...)
	}
}

// axes draws a plot's fitted axes and returns the functions that convert values to pixels.
func (p *Picture) axes(plot *Plot, left, top, w int) (x, y func(float64) int) {
	bottom := top + plotHeight
	x = func(v float64) int { return left + plot.X.pixel(v, w) }
	y = func(v float64) int { return bottom - plot.Y.pixel(v, plotHeight) }

	p.text(left, top-10, "bold", plot.Y.Name)
	for _, t := range plot.Y.Ticks {
		p.line("grid", left, y(t.Value), left+w, y(t.Value))
		p.text(left-6, y(t.Value)+4, "faint end", t.Label)
	}
	p.text(left+w/2, bottom+2*lineHeight, "middle", plot.X.Name)
	free := 0 // where the last label ends
	for _, t := range plot.X.Ticks {
		p.line("grid", x(t.Value), top, x(t.Value), bottom)
		if half := textWidth(t.Label) / 2; x(t.Value)-half >= free {
			p.text(x(t.Value), bottom+lineHeight, "faint middle", t.Label)
			free = x(t.Value) + half + 2
		}
	}
	return x, y
}

// pixel returns the position of v on an axis of the given length.
func (a *Axis) pixel(v float64, length int) int {
	low, high := a.Ticks[0].Value, a.Ticks[len(a.Ticks)-1].Value
	share := (v - low) / (high - low)
	if a.Log {
		share = math.Log(v/low) / math.Log(high/low)
	}
	return round(share * float64(length))
}

// fit chooses ticks at round numbers that cover all values, unless the axis already has ticks. A
// linear axis starts at zero.
func (a *Axis) fit(values []float64) {
	if a.Ticks != nil {
		return
	}
	if len(values) == 0 {
		values = []float64{0}
	}
	low, high := slices.Min(values), slices.Max(values)
	if high == 0 {
		high = 1
	}
	a.Log = low > 0 && (a.Log || high/low > logRatio)
	value := 0.0
	step := roundStep(high / 4)
	if a.Log {
		a.Name += " (log scale)"
		value = powerOfTen(low)
	}
	for {
		a.Ticks = append(a.Ticks, Tick{Value: value, Label: tickLabel(value)})
		switch {
		case value >= high && len(a.Ticks) > 1:
			return
		case a.Log:
			value *= 10
		default:
			value += step
		}
	}
}

// powerOfTen returns the largest power of ten that is at most x.
func powerOfTen(x float64) float64 { return math.Pow10(int(math.Floor(math.Log10(x) + 1e-9))) }

// roundStep returns the first number in the sequence 1, 2, 5, 10, 20, ... that is at least x.
func roundStep(x float64) float64 {
	unit := powerOfTen(x)
	for _, factor := range []float64{1, 2, 5} {
		if factor*unit >= x {
			return factor * unit
		}
	}
	return 10 * unit
}

func tickLabel(v float64) string {
	if v >= 1e6 {
		return fmt.Sprintf("%.4gM", v/1e6)
	}
	if v >= 1000 {
		return fmt.Sprintf("%.4gk", v/1000)
	}
	return fmt.Sprintf("%.4g", v)
}
