// A run advances time, takes samples and checks the outcome of each event. A phase is the time from
// one event to the next. S2 to S4 are the conditions listed in doc.go.

package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/balance/balancetest"
	"tinykv/scheduler/cluster"
)

const (
	// samplesPerPhase is the number of samples taken per phase.
	samplesPerPhase = 120
	// maxMoves limits the number of moves relative to the minimum (S4), and maxDeviation limits how
	// far a store's byte count may differ from the average (S3).
	maxMoves, maxDeviation = 1.2, 0.1
)

// run is one simulation of the scenario.
type run struct {
	*balancetest.Simulation
	size
	begun      int64          // the value of Now at the first event, in milliseconds
	zone       map[uint64]int // the zone of each store, by store id
	hot        []uint64       // the ids of the hot regions
	nextReport []byte         // the key of the next idle region to report
	samples    []sample
}

// sample is the state of the cluster at a point in time.
type sample struct {
	hours                      float64 // since the start
	emptiest, average, fullest float64 // GiB per serving store
	stranded                   float64 // replicas on dead or drained stores
	reads, writes              float64 // MiB/s on the hottest store
	moves, transfers           float64 // replica moves and leader transfers since the start
}

// newRun returns a cluster that has settled.
func newRun(t balancetest.Test, size size, seed uint64) *run {
	opts := balance.Options{Replicas: replicas, LocationLabels: []string{"zone", "rack"}, MaxMergeMiB: 20}
	r := &run{Simulation: balancetest.New(t, seed, opts), size: size, zone: map[uint64]int{}}
	r.addStores(size.stores)
	r.addRegions()
	r.Settle()
	r.begun = r.Now
	r.Moves = 0
	r.Transfers = 0
	return r
}

func (r *run) elapsed() time.Duration { return time.Duration(r.Now-r.begun) * time.Millisecond }

// play runs all events and prints a table of their outcomes. It returns any violations of S2 to S4.
func (r *run) play(out io.Writer) (violations error) {
	const row = "%-18s %7v %7v %6v %9v %8v %14v\n"
	fmt.Fprintf(out, row, "event", "moves", "minimal", "ratio", "transfers", "regions", "GiB per store")
	var made, needed int // actual and minimum moves, summed over the events with a known minimum
	for i, e := range events {
		// Run the event and its phase. The cluster should have settled by the last tenth of the
		// phase, so record how much work was done before then.
		movesBefore, transfersBefore := r.Moves, r.Transfers
		end := time.Duration(i+1) * r.phase
		minimal := e.apply(r)
		r.passUntil(end - r.phase/10)
		workBeforeLastTenth := r.Moves + r.Transfers
		r.passUntil(end)
		moves := r.Moves - movesBefore
		transfers := r.Transfers - transfersBefore

		// Print the table row for this event.
		s := r.sample()
		minimalText := "-"
		ratio := "-"
		if minimal > 0 {
			made += moves
			needed += minimal
			minimalText = fmt.Sprint(minimal)
			ratio = fmt.Sprintf("%.2f", float64(moves)/float64(minimal))
		}
		fmt.Fprintf(out, row, e.name, moves, minimalText, ratio, transfers, r.View.RegionCount(),
			fmt.Sprintf("%.1f to %.1f", s.emptiest, s.fullest))

		// Check S2 to S4.
		check := func(ok bool, format string, args ...any) {
			if !ok {
				violations = errors.Join(violations, fmt.Errorf("after %s: %s", e.name, fmt.Sprintf(format, args...)))
			}
		}
		late := r.Moves + r.Transfers - workBeforeLastTenth
		misplaced := r.misplaced()
		// A few late moves are normal because sizes keep changing.
		check(late <= 2+r.stores/100, "%d moves and transfers in the last tenth of the phase (S2)", late)
		check(misplaced == 0 && s.stranded == 0,
			"%d regions are not in three zones, and %v replicas are on lost stores (S2)", misplaced, s.stranded)
		deviation := max(s.fullest-s.average, s.average-s.emptiest)
		check(deviation <= maxDeviation*s.average, "the stores are not equally full (S3)")
		if minimal != 0 && r.size == full {
			check(float64(moves) <= maxMoves*float64(minimal), "%s times the minimum number of moves (S4)", ratio)
		}
	}
	if float64(made) > maxMoves*float64(needed) {
		return errors.Join(violations,
			fmt.Errorf("the store changes took %d moves but need only %d (S4)", made, needed))
	}
	return violations
}

// passUntil advances time in ten-second periods until the elapsed time reaches end. The balancer
// patrols once per period, and every second while operators are running.
func (r *run) passUntil(end time.Duration) {
	for r.elapsed() < end {
		r.reportLoad()
		// The samples are evenly spaced, and the first is due after one period.
		nextSample := time.Duration(len(r.samples))*r.phase/samplesPerPhase + 10*time.Second
		if r.elapsed() >= nextSample {
			r.samples = append(r.samples, r.sample())
		}

		periodEnd := r.Now + 10*balancetest.Tick // a Tick is one second
		r.Step()
		for r.Now < periodEnd && len(r.Balancer.Operators()) > 0 {
			r.Step()
		}
		r.Now = periodEnd
	}
}

// sample measures the current state of the cluster.
func (r *run) sample() sample {
	s := sample{
		hours:     r.elapsed().Hours(),
		emptiest:  math.Inf(1),
		moves:     float64(r.Moves),
		transfers: float64(r.Transfers),
	}

	// Sum the load of the hot regions per store, in MiB/s. Reads go only to the leader, while
	// writes go to every replica.
	reads := map[uint64]float64{}
	writes := map[uint64]float64{}
	for _, h := range r.View.HotRegions() {
		info, _ := r.View.RegionByID(h.ID)
		reads[info.Leader.StoreID] += float64(h.Read) / (1 << 20)
		for _, p := range info.Region.Peers {
			writes[p.StoreID] += float64(h.Write) / (1 << 20)
		}
	}

	// Find the extremes and the average across the serving stores.
	var total, serving float64
	for _, info := range r.View.Stores() {
		id := info.Store.ID
		gib := float64(info.Load.Bytes) / (1 << 30)
		if r.Dead[id] || info.Store.State != cluster.Up {
			s.stranded += float64(info.Load.Replicas)
			continue
		}
		s.emptiest = min(s.emptiest, gib)
		s.fullest = max(s.fullest, gib)
		s.reads = max(s.reads, reads[id])
		s.writes = max(s.writes, writes[id])
		total += gib
		serving++
	}
	s.average = total / serving
	return s
}

// misplaced counts the regions that span too few zones, or that have too many replicas and no
// operator.
func (r *run) misplaced() (count int) {
	for _, info := range r.Regions() {
		used := map[int]bool{}
		for _, p := range info.Region.Peers {
			used[r.zone[p.StoreID]] = true
		}
		_, moving := r.Balancer.Operator(info.Region.ID)
		hasExtra := len(info.Region.Peers) > replicas && !moving
		if len(used) < replicas || hasExtra {
			count++
		}
	}
	return count
}
