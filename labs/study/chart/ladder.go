// The bars of a ladder.

package chart

import (
	"math"
	"slices"
)

// Rung is one row of a ladder.
type Rung struct {
	Name       string
	Throughput float64
	Millis     []float64 // the latency components
}

// The columns of a ladder, in pixels.
const (
	rateLeft, rateWidth   = 138, 80
	partsLeft, partsWidth = 270, 168
	barHeight             = 12
)

// outlier is the multiple of the median latency above which a bar is drawn with a break. If such a
// bar were drawn to scale, the others would be too short to compare.
const outlier = 3

// Ladder draws two bars per rung: its throughput and the named components of its latency. Bars of
// the same kind share a scale.
func Ladder(title, caption string, parts []string, rungs []Rung) *Picture {
	pixelsPerMilli, breaks := scaleOf(rungs)
	if breaks {
		caption += "; a bar marked // is too long for the scale"
	}
	p := newPicture(title, caption)
	p.legend(partsLeft, parts...)
	p.text(rateLeft, p.height, "", "operations per second")
	most := 0.0
	for _, r := range rungs {
		most = max(most, r.Throughput)
	}
	for _, r := range rungs {
		p.height += lineHeight + 2
		top := p.height - barHeight + 2
		p.text(margin, p.height, "", r.Name)
		length := max(1, round(r.Throughput/most*rateWidth))
		p.rect(rateLeft, top, length, barHeight, colour(4))
		p.text(rateLeft+length+4, p.height, "", Number(r.Throughput))

		p.stack(top, r.Millis, pixelsPerMilli)
		p.text(width-margin, p.height, "end", Number(sum(r.Millis))+" ms")
	}
	return p
}

// scaleOf returns the pixels per millisecond and reports whether any bars will be broken. If so,
// the scale leaves room for them to be the longest.
func scaleOf(rungs []Rung) (pixelsPerMilli float64, breaks bool) {
	var totals []float64
	for _, r := range rungs {
		totals = append(totals, sum(r.Millis))
	}
	slices.Sort(totals)
	median := totals[(len(totals)-1)/2]
	whole := slices.DeleteFunc(slices.Clone(totals), func(total float64) bool { return total > outlier*median })
	if len(whole) < len(totals) {
		return 0.75 * partsWidth / slices.Max(whole), true
	}
	return partsWidth / slices.Max(whole), false
}

// stack draws the components of a latency in a row. If they don't fit, it shortens the longest ones
// and marks each of those with a break.
func (p *Picture) stack(top int, millis []float64, pixelsPerMilli float64) {
	lengths := make([]float64, len(millis))
	longest := partsWidth + 1
	for tooLong := true; tooLong; tooLong = round(sum(lengths)) > partsWidth {
		longest--
		for i := range millis {
			lengths[i] = min(millis[i]*pixelsPerMilli, float64(longest))
		}
	}
	for i := range millis {
		from, to := partsLeft+round(sum(lengths[:i])), partsLeft+round(sum(lengths[:i+1]))
		p.rect(from, top, to-from, barHeight, colour(i))
		if round(millis[i]*pixelsPerMilli) > longest {
			middle := (from + to) / 2
			for _, x := range []int{middle - 3, middle + 3} {
				p.line("page thick", x-3, top+barHeight+1, x+3, top-1)
			}
		}
	}
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

// round returns the nearest pixel. CPUs differ in the last bit of a result, so the offset keeps
// exact halves away from the rounding boundary.
func round(x float64) int { return int(math.Round(x + 1e-6)) }
