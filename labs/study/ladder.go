// The ladder: one workload, from unoptimized Raft to ours, adding one optimization per rung.

package study

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
)

// ladder lists the optimizations for one operation.
type ladder struct {
	what      string
	operation sim.Operation
	rungs     []string // a store has these by default
	extras    []string // additional rungs, off by default
}

var (
	writeLadder = ladder{
		what: "puts", operation: sim.OpPut,
		rungs: []string{
			"batching", "batched-apply", "parallel-append", "pipelining", "coalesced-appends", "lazy-commit",
		},
		extras: []string{"async-log-writes", "async-apply"},
	}
	readLadder = ladder{
		what: "gets", operation: sim.OpGet,
		rungs:  []string{"read-index", "batching", "leases"},
		extras: []string{"follower-reads"},
	}
)

const ladderClients = 64

const meanColumn = "mean ms"

// stageOf maps a rung to the project 5 stage in which a student implements it.
var stageOf = map[string]string{
	"pipelining": "5a", "coalesced-appends": "5a", "lazy-commit": "5a",
	"parallel-append": "5b", "follower-reads": "5c", "async-apply": "5d",
}

func allRungs() []string {
	return slices.Concat(writeLadder.rungs, writeLadder.extras, readLadder.rungs, readLadder.extras)
}

// climb turns the given ladder optimizations on in a workload and turns the others off. Switches
// the user has set are unchanged.
func climb(w *sim.Workload, s request.Setting, reached []string) {
	for _, name := range allRungs() {
		if !isFixed(s, name) {
			turn(w, slices.Contains(reached, name), name)
		}
	}
}

// ladders measures both ladders within a rack and between distant cities, or on the user's network.
// Real processes have only one network.
func (l *lab) ladders(ctx context.Context) (all report, err error) {
	for _, name := range allRungs() {
		if err := checkSwitch(name, l.Real); err != nil {
			return all, err
		}
	}
	measure := either(l.Real, l.realRungs, l.measureRungs)
	if l.Sweep.Name != "" {
		measure = l.sweepEnds
	}
	for _, ladder := range []ladder{writeLadder, readLadder} {
		roundTrips := []time.Duration{rack, distantCities}
		if l.Real || slices.Contains(l.Flags(), "network") {
			roundTrips = []time.Duration{l.Network}
		}
		for _, roundTrip := range roundTrips {
			w := workload(ladder.operation, ladderClients, roundTrip)
			if l.Real {
				undelayed(&w)
			}
			one, err := measure(ctx, ladder, w)
			if err != nil {
				return all, err
			}
			all.append(one)
		}
	}
	three, err := l.putsAndGetsBesideThreeStores(ctx)
	all.append(three)
	return all, err
}

// title names the ladder and its network.
func (d ladder) title(roundTrip time.Duration) string {
	places := map[time.Duration]string{rack: " in one rack", distantCities: " between distant cities"}
	return "ladder of " + d.what + places[roundTrip]
}

// sweepEnds compares the lowest rung with a store's defaults at each point in the sweep.
func (l *lab) sweepEnds(ctx context.Context, d ladder, w sim.Workload) (report, error) {
	return l.sweep(ctx, &Experiment{
		Name:     d.title(w.RoundTrip),
		What:     "off is unoptimized Raft, and on is ours",
		Workload: w,
		Off:      func(w *sim.Workload) { climb(w, l.Setting, nil) },
		Better:   []Metric{Throughput, Messages},
	})
}

// starMeans ends a ladder's description.
const starMeans = "; * off by default"

// variants returns each rung's label and workload. An optimization the user has turned on or off
// has no rung.
func (d ladder) variants(w sim.Workload, s request.Setting) (labels []string, variants []Variant) {
	rungs := slices.DeleteFunc(slices.Concat(d.rungs, d.extras), func(name string) bool { return isFixed(s, name) })
	labels = []string{"unoptimized Raft"}
	for _, name := range rungs {
		labels = append(labels, "+ "+name+either(slices.Contains(d.extras, name), "*", ""))
	}
	variants = make([]Variant, len(labels))
	for i := range variants {
		variants[i] = Variant{Workload: adjust(w, s), Setting: s, Side: labels[i]}
		climb(&variants[i].Workload, s, rungs[:i])
		setLimits(&variants[i].Workload, s)
	}
	return labels, variants
}

// measureRungs measures each rung of a ladder in the simulator, including its latency breakdown.
func (l *lab) measureRungs(ctx context.Context, d ladder, w sim.Workload) (report, error) {
	w.Record = true
	labels, variants := d.variants(w, l.Setting)
	title := d.title(w.RoundTrip)
	samples, err := l.measure(ctx, title, variants)
	if err != nil {
		return report{}, err
	}

	parts := []string{string(inQueue), string(inNetwork), string(inSync), string(inApply)}
	t := table{
		Name:    title,
		Setting: l.caption(l.describe(&variants[0].Workload)) + starMeans,
		Columns: slices.Concat([]string{string(Throughput), meanColumn}, parts, []string{string(Messages)}),
	}
	var bars []chart.Rung
	for i, s := range samples {
		bar := chart.Rung{Name: labels[i], Throughput: s.median(Throughput)}
		mean := 0.0
		for _, part := range parts {
			bar.Millis = append(bar.Millis, s.median(Metric(part)))
			mean += s.median(Metric(part))
		}
		bars = append(bars, bar)
		values := slices.Concat([]float64{bar.Throughput, mean}, bar.Millis, []float64{s.median(Messages)})
		t.add(bar.Name, s.note(), values...)
	}
	if l.Reference != "" {
		if t, err = l.besideReference(t); err != nil {
			return report{}, err
		}
	}
	if slices.ContainsFunc(bars, func(bar chart.Rung) bool { return isMissing(bar.Millis[0]) }) {
		return report{tables: []table{t}}, nil // a rung without a single answer has no bar
	}
	return report{tables: []table{t}, pictures: []*chart.Picture{chart.Ladder(title, t.Setting, parts, bars)}}, nil
}

// besideReference returns the main columns of a student's ladder, each next to the reference's.
func (l *lab) besideReference(yours table) (table, error) {
	text, err := os.ReadFile(l.Reference)
	if err != nil {
		return table{}, err
	}
	var records []record
	if err := json.Unmarshal(text, &records); err != nil {
		return table{}, fmt.Errorf("%s is corrupt: delete it: %w", l.Reference, err)
	}
	reference := func(row, column string) float64 {
		for _, r := range records {
			if r.Name == yours.Name && r.Row == row && r.Column == column {
				return r.Value
			}
		}
		return math.NaN()
	}

	both := table{Name: yours.Name, Setting: yours.Setting}
	shown := []string{string(Throughput), meanColumn}
	for _, column := range shown {
		both.Columns = append(both.Columns, column+" yours", column+" reference")
	}
	for _, r := range yours.Rows {
		var values []float64
		for _, column := range shown {
			values = append(values, r.Values[slices.Index(yours.Columns, column)], reference(r.Label, column))
		}
		both.add(r.Label, strings.TrimSpace(stageOf[strings.Trim(r.Label, "+ *")]+" "+r.Note), values...)
	}
	return both, nil
}
