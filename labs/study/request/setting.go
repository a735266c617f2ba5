// The numbers that a user can set or sweep.

package request

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Setting overrides parts of an experiment's workload. Fields left at zero have no effect.
type Setting struct {
	Network    time.Duration // a round trip
	Disk       time.Duration // a sync
	Clients    int
	ValueBytes int
	Writes     int // the percentage of puts among gets
	Stores     int // each has a replica of every region, except in scale-out

	With, Without []string // optimization names
}

// Limits on a request. Longer delays would need a longer election timeout.
const (
	maxNetwork    = 200 * time.Millisecond
	maxDisk       = 20 * time.Millisecond
	maxClients    = 1024
	minValueBytes = 8
	maxValueBytes = 64 << 10
	minStores     = 3
	maxStores     = 256
	maxRuns       = 99
	maxPoints     = 12 // per sweep
)

// minTimer is the shortest delay injected into real processes.
const minTimer = 5 * time.Millisecond

// Parameter is a numeric field of Setting, with its flag.
type Parameter struct {
	Name, Usage string

	parse func(text string) (int, error)
	store func(s *Setting, n int)
}

// Parameters lists what a sweep can vary.
var Parameters = []Parameter{
	{
		Name:  "network",
		Usage: "the round-trip `time`: 200us in a rack, 1ms between zones, 10ms or more between cities",
		parse: func(text string) (int, error) { return parseDelay(text, maxNetwork) },
		store: func(s *Setting, n int) { s.Network = time.Duration(n) },
	},
	{
		Name:  "disk",
		Usage: "the `time` per sync: 100us on a local SSD, 1ms in the cloud, 10ms on a hard disk",
		parse: func(text string) (int, error) { return parseDelay(text, maxDisk) },
		store: func(s *Setting, n int) { s.Disk = time.Duration(n) },
	},
	{
		Name:  "clients",
		Usage: "the `number` of concurrent clients",
		parse: func(text string) (int, error) { return parseCount(text, maxClients) },
		store: func(s *Setting, n int) { s.Clients = n },
	},
	{
		Name:  "value",
		Usage: "the `size` of a value, such as 256 or 4KiB",
		parse: parseSize,
		store: func(s *Setting, n int) { s.ValueBytes = n },
	},
	{
		Name:  "writes",
		Usage: "the `share` of puts in an experiment with gets, such as 10%",
		parse: parsePercent,
		store: func(s *Setting, n int) { s.Writes = n },
	},
	{
		Name:  "stores",
		Usage: "the `number` of stores: up to 7, each with a replica of every region, or 256 for scale-out",
		parse: parseStores,
		store: func(s *Setting, n int) { s.Stores = n },
	},
}

// Set parses a value for the parameter into s. The error says which values are valid.
func (p Parameter) Set(s *Setting, text string) error {
	n, err := p.parse(text)
	if err == nil {
		p.store(s, n)
	}
	return err
}

func parseDelay(text string, most time.Duration) (int, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, errors.New("use a duration with a unit, such as 2ms or 200us")
	}
	if d < time.Microsecond || d > most {
		return 0, fmt.Errorf("use a duration from 1us to %v; longer delays would need a longer election timeout", most)
	}
	return int(d), nil
}

func parseCount(text string, most int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > most {
		return 0, fmt.Errorf("use a number from 1 to %d", most)
	}
	return n, nil
}

func parsePercent(text string) (int, error) {
	digits, hasSign := strings.CutSuffix(text, "%")
	n, err := parseCount(digits, 99)
	if err != nil || !hasSign {
		return 0, errors.New("use a percentage from 1% to 99%")
	}
	return n, nil
}

func parseStores(text string) (int, error) {
	n, err := parseCount(text, maxStores)
	if err != nil || n < minStores {
		return 0, fmt.Errorf("use a number from %d to %d", minStores, maxStores)
	}
	return n, nil
}

func parseSize(text string) (int, error) {
	digits, inKiB := strings.CutSuffix(text, "KiB")
	n, err := parseCount(digits, maxValueBytes)
	if inKiB {
		n <<= 10
	}
	if err != nil || n < minValueBytes || n > maxValueBytes {
		return 0, fmt.Errorf("use a size from %d to %dKiB", minValueBytes, maxValueBytes>>10)
	}
	return n, nil
}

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
	if w.Name != "" {
		return errors.New("use one sweep at a time")
	}
	name, list, _ := strings.Cut(text, "=")
	p, known := parameter(name)
	if !known {
		return errors.New("sweep network, disk, clients, value, writes or stores, as in clients=1,4,16")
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

func parameter(name string) (Parameter, bool) {
	for _, p := range Parameters {
		if p.Name == name {
			return p, true
		}
	}
	return Parameter{}, false
}
