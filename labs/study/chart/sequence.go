// Sequence diagrams. Time runs downward. The diagrams in a row share a time axis, so lower means
// later across both. The axis is not linear: each moment gets as much space as its labels need.

package chart

import (
	"maps"
	"math"
	"slices"
	"time"
)

// Shape says how an event is drawn.
type Shape uint8

// The shapes.
const (
	Call    Shape = iota // an arrow to or from a client
	Get                  // a Call for the get that the picture is about
	Message              // an arrow between stores
	Lost                 // an arrow that ends halfway
	Sync                 // a bar on a lane
	Apply                // a bar on a lane
	Note                 // text on a lane
	Fault                // text across all lanes
)

// Event is an element of a sequence diagram.
type Event struct {
	Shape      Shape
	Start, End time.Duration
	From, To   int // lanes, numbered from 0
	Labels     []string
}

// Diagram sizes, in pixels.
const (
	timesWidth  = 38
	panelWidth  = (width - timesWidth) / 2
	laneMargin  = 26
	labelHeight = 16
	momentGap   = 7
)

// Diagram is a sequence diagram. It needs at least two lanes.
type Diagram struct {
	Name   string
	Lanes  []string
	Events []Event
}

// Sequences draws diagrams in rows of two.
func Sequences(title, caption string, diagrams ...Diagram) *Picture {
	p := newPicture(title, caption)
	has := func(shape Shape) bool {
		return slices.ContainsFunc(diagrams, func(d Diagram) bool {
			return slices.ContainsFunc(d.Events, func(e Event) bool { return e.Shape == shape })
		})
	}
	switch {
	case has(Get):
		p.legend(margin, "put", "between stores", "sync", "apply", "get")
	case has(Sync):
		p.legend(margin, "client", "between stores", "sync", "apply")
	}
	for row := range slices.Chunk(diagrams, 2) {
		top := p.height + 3*lineHeight
		p.text(timesWidth-2, top-6, "faint end", "ms")
		moments := p.timeAxis(top, row)
		p.height += momentGap
		for i, d := range row {
			side := panel{Picture: p, left: timesWidth + i*panelWidth, lanes: d.Lanes, moments: moments}
			side.draw(d.Name, top, d.Events)
		}
	}
	return p
}

// moment is the space for one point in time. Events end at its top, and bars begin at its bottom.
// In between, arrows and notes begin one below the other.
type moment struct{ top, bottom int }

// timeAxis allocates space for each event time, starting at top, and labels the times.
func (p *Picture) timeAxis(top int, row []Diagram) map[time.Duration]moment {
	lines := map[time.Duration]int{}
	for _, d := range row {
		own := map[time.Duration]int{}
		for _, e := range d.Events {
			own[e.Start] += len(e.Labels)
			lines[e.Start] = max(lines[e.Start], own[e.Start])
			lines[e.End] = max(lines[e.End], 0)
		}
	}
	moments := map[time.Duration]moment{}
	p.height = top
	free := 0 // where the last label ends
	for _, at := range slices.Sorted(maps.Keys(lines)) {
		m := moment{top: p.height + momentGap}
		m.bottom = m.top + lines[at]*labelHeight
		moments[at] = m
		p.height = m.bottom
		if y := min(m.bottom, m.top+labelHeight); y >= free {
			p.text(timesWidth-2, y+4, "faint end", Number(float64(at)/float64(time.Millisecond)))
			free = y + labelHeight
		}
	}
	return moments
}

// panel is one of the two diagrams.
type panel struct {
	*Picture
	left    int
	lanes   []string
	moments map[time.Duration]moment
}

func (p *panel) x(lane int) int {
	return p.left + laneMargin + lane*(panelWidth-2*laneMargin)/(len(p.lanes)-1)
}

func (p *panel) draw(name string, top int, events []Event) {
	p.text(p.left+panelWidth/2, top-6-lineHeight, "bold middle", name)
	for i, lane := range p.lanes {
		p.text(p.x(i), top-6, "middle", lane)
		p.line("grid thick", p.x(i), top, p.x(i), p.height)
	}
	var labels Picture // added last, so that no line covers them
	used := map[time.Duration]int{}
	for _, e := range events {
		above := p.moments[e.Start].top + used[e.Start]*labelHeight
		used[e.Start] += len(e.Labels)
		x, class := p.shape(e, above+len(e.Labels)*labelHeight)
		for i, label := range e.Labels {
			labels.text(x, above+(i+1)*labelHeight-2, "halo "+class, label)
		}
	}
	p.elements = append(p.elements, labels.elements...)
}

// shape draws an event that begins at height y. It returns the position and class of the event's
// labels.
func (p *panel) shape(e Event, y int) (x int, class string) {
	const barWidth, labelGap = 5, 8
	x = p.x(e.From)
	start, end := p.moments[e.Start].bottom, p.moments[e.End].top
	switch e.Shape {
	case Sync:
		p.rect(x-barWidth, start, barWidth, max(2, end-start-2), colour(2))
	case Apply:
		p.rect(x, start, barWidth, max(2, end-start-2), colour(3))
	case Note:
		return p.notePosition(e.From)
	case Fault:
		p.line("dashed "+colour(2), p.x(0), y+1, p.x(len(p.lanes)-1), y+1)
		return p.left + panelWidth/2, "middle " + colour(2)
	case Lost:
		halfway := (x + p.x(e.To)) / 2
		p.line("dashed "+colour(1), x, y+1, halfway, y+3)
		p.text(halfway, y+7, "bold middle "+colour(2), "×")
	case Call:
		p.arrow(x, y, p.x(e.To), max(y, end), colour(0))
	case Get:
		p.arrow(x, y, p.x(e.To), max(y, end), "thick "+colour(4))
	case Message:
		p.arrow(x, y, p.x(e.To), max(y, end), colour(1))
	}
	if e.To < e.From {
		return x - labelGap, "end"
	}
	return x + labelGap, ""
}

// notePosition keeps a note on an outer lane within the panel.
func (p *panel) notePosition(lane int) (x int, class string) {
	const overhang = 12
	switch lane {
	case 0:
		return p.x(lane) - overhang, "bold"
	case len(p.lanes) - 1:
		return p.x(lane) + overhang, "bold end"
	}
	return p.x(lane), "bold middle"
}

func (p *Picture) arrow(x1, y1, x2, y2 int, class string) {
	p.line(class, x1, y1, x2, y2)
	degrees := round(math.Atan2(float64(y2-y1), float64(x2-x1)) * 180 / math.Pi)
	p.add(`<polygon points="0 0 -7 3 -7 -3" transform="translate(%d %d) rotate(%d)" class="%s"/>`,
		x2, y2, degrees, class)
}
