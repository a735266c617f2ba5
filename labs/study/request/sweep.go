// Sweeps: lists of values for a parameter.

package request

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

const (
	maxPoints = 12 // per sweep
	maxFamily = 5  // points in a second sweep; each needs a colour
)

// Sweep lists values of one parameter. The zero value means no sweep.
type Sweep struct {
	Name   string
	Points []Point // ascending
}

// Point is one value of a sweep.
type Point struct {
	Text  string // as the user typed it
	Value int
}

// Set parses a string such as "clients=1,4,16".
func (w *Sweep) Set(text string) error {
	name, list, _ := strings.Cut(text, "=")
	p, known := parameter(name)
	if !known {
		var names []string
		for _, p := range Parameters {
			names = append(names, p.Name)
		}
		return fmt.Errorf("sweep one of %s, as in clients=1,4,16", strings.Join(names, ", "))
	}
	var points []Point
	for word := range strings.SplitSeq(list, ",") {
		n, err := p.parse(word)
		if err != nil {
			return fmt.Errorf("%s=%s: %w", name, word, err)
		}
		points = append(points, Point{Text: word, Value: n})
	}
	slices.SortStableFunc(points, func(a, b Point) int { return cmp.Compare(a.Value, b.Value) })
	points = slices.CompactFunc(points, func(a, b Point) bool { return a.Value == b.Value })
	if len(points) < 2 || len(points) > maxPoints {
		return fmt.Errorf("use 2 to %d distinct values, separated by commas", maxPoints)
	}
	*w = Sweep{Name: name, Points: points}
	return nil
}

// Settings returns a copy of s for each point. Without a sweep it returns only s.
func (w *Sweep) Settings(s Setting) (settings []Setting) {
	p, sweeps := parameter(w.Name)
	if !sweeps {
		return []Setting{s}
	}
	for _, point := range w.Points {
		p.store(&s, point.Value)
		settings = append(settings, s)
	}
	return settings
}

// AddSweep parses a --sweep flag. The first sets Sweep, and the second sets Family.
func (r *Request) AddSweep(text string) error {
	if r.Sweep.Name == "" {
		return r.Sweep.Set(text)
	}
	var second Sweep
	switch err := second.Set(text); {
	case err != nil:
		return err
	case r.Family.Name != "":
		return fmt.Errorf("use at most two sweeps, and a flag such as --%s %s", second.Name, second.Points[0].Text)
	case second.Name == r.Sweep.Name:
		return fmt.Errorf("list all values of %s in one sweep", second.Name)
	case len(second.Points) > maxFamily:
		return fmt.Errorf("each value of the second sweep is a curve: use at most %d, or swap the sweeps", maxFamily)
	}
	r.Family = second
	return nil
}

// Settings returns the setting for each combination of the sweeps' points.
func (r *Request) Settings() (settings []Setting) {
	for _, s := range r.Family.Settings(r.Setting) {
		settings = append(settings, r.Sweep.Settings(s)...)
	}
	return settings
}
