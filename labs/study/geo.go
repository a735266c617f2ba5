// Replicas at unequal distances: the cost of leader placement, a slow follower, follower reads and
// losing a data centre.

package study

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
)

// layout lists each store's data centre, such as "a2" for the second data centre in city a.
type layout []string

var (
	layouts    = []layout{{"a1", "a2", "b1"}, {"a1", "a1", "a2", "a2", "b1"}}
	dataCentre = regexp.MustCompile(`^[a-c][1-9]$`)
)

const (
	slowDisk      = 20 // how many times as long a slow follower's syncs take
	geoOperations = 15
)

func cityOf(place string) string { return place[:1] }

// check returns an error unless the layout is a valid value for --replicas.
func (y layout) check() error {
	invalid := slices.ContainsFunc(y, func(place string) bool { return !dataCentre.MatchString(place) })
	if invalid || len(y) < 3 || len(y) > 7 {
		return fmt.Errorf("--replicas %s: use 3 to 7 places, such as a1,a1,a2,b1,c1: "+
			"a city from a to c, and a data centre from 1 to 9", strings.Join(y, ","))
	}
	return nil
}

// cities returns the cities in a sorted layout.
func (y layout) cities() (names []string) {
	for _, place := range y {
		names = append(names, cityOf(place))
	}
	return slices.Compact(names)
}

// storesIn returns the ids of the stores in a data centre or a city.
func (y layout) storesIn(place string) (ids []uint64) {
	for i := range y {
		if place != "" && strings.HasPrefix(y[i], place) {
			ids = append(ids, uint64(i+1))
		}
	}
	return ids
}

// roundTrips returns the distances. The clients are in a city but not in any of its data centres.
func (y layout) roundTrips(clients string, betweenCities time.Duration) func(a, b uint64) time.Duration {
	places := slices.Concat([]string{clients}, y) // by store id; sim.Clients is 0
	return func(a, b uint64) time.Duration {
		switch {
		case places[a] == places[b]:
			return rack
		case cityOf(places[a]) == cityOf(places[b]):
			return zones
		}
		return betweenCities
	}
}

// situation is a row in the table.
type situation struct {
	name          string
	stores        layout // the first is the leader
	slowFollower  bool
	followerReads bool
	lost          string // a data centre or a city; may be empty
}

// situations returns the rows for a sorted layout, in which store 2 is the closest to store 1.
func (y layout) situations() (rows []situation) {
	centres := slices.Compact(slices.Clone(y))
	for _, place := range centres {
		rows = append(rows, situation{name: "leader in " + place, stores: y.ledBy(slices.Index(y, place))})
	}
	rows = append(rows,
		situation{name: "slow follower in " + y[1], stores: y, slowFollower: true},
		situation{name: "follower reads", stores: y, followerReads: true},
	)
	for _, place := range centres {
		rows = append(rows, y.loss(place, place))
	}
	for _, city := range y.cities() {
		if len(centres.storesIn(city)) > 1 { // otherwise its only data centre already has a row
			rows = append(rows, y.loss("city "+city, city))
		}
	}
	return rows
}

// ledBy returns the layout reordered to begin with the store at index i.
func (y layout) ledBy(i int) layout { return slices.Concat(y[i:], y[:i]) }

// loss returns the situation after a place is lost. Any store may win an election, so loss uses the
// first remaining store as the leader.
func (y layout) loss(name, place string) situation {
	first := slices.IndexFunc(y, func(other string) bool { return !strings.HasPrefix(other, place) })
	return situation{name: name + " is lost", stores: y.ledBy(max(0, first)), lost: place}
}

func (s *situation) hasQuorum() bool { return 2*len(s.stores.storesIn(s.lost)) < len(s.stores) }

// variant returns the situation for one client in a city.
func (s *situation) variant(w sim.Workload, op sim.Operation, city string) Variant {
	w.Operation = op
	w.Stores = len(s.stores)
	w.RoundTrips = s.stores.roundTrips(city, w.RoundTrip)
	w.FollowerReads = s.followerReads
	if s.slowFollower {
		w.SlowDisks = map[uint64]int{2: slowDisk}
	}
	for _, id := range s.stores.storesIn(s.lost) {
		w.Faults = append(w.Faults, sim.Decision{Verb: sim.VerbCrash, Store: id})
	}
	return Variant{Workload: w}
}

// checkGeo returns an error if a value in the request doesn't suit the study.
func (l *lab) checkGeo() error {
	switch {
	case cmp.Or(l.Network, distantCities) < zones:
		return fmt.Errorf("--network is the round trip between cities here: use at least %v", zones)
	case isFixed(l.Setting, "follower-reads"):
		return errOwnSwitch("follower-reads")
	case len(l.Replicas) > 0:
		return layout(l.Replicas).check()
	}
	return nil
}

// geo measures the user's layout or the two default ones.
func (l *lab) geo(ctx context.Context) (all report, err error) {
	if err := l.checkGeo(); err != nil {
		return all, err
	}
	chosen := layouts
	if len(l.Replicas) > 0 {
		chosen = []layout{slices.Sorted(slices.Values(l.Replicas))}
	}
	for _, y := range chosen {
		t, err := l.measureLayout(ctx, y)
		if err != nil {
			return all, err
		}
		all.append(report{tables: []table{t}, pictures: []*chart.Picture{geoBars(&t)}})
	}
	return all, nil
}

// measureLayout returns the put and get latency from each city in each situation.
func (l *lab) measureLayout(ctx context.Context, y layout) (table, error) {
	w := adjust(workload(sim.OpPut, 1, distantCities), l.Setting)
	w.Operations = geoOperations
	w.Think = zones
	t := table{
		Name: "geo, replicas in " + strings.Join(y, " "),
		Setting: fmt.Sprintf("%s; p50 ms for one client; letters are cities, digits are data centres; the leader is "+
			"in %s unless a row moves it; network %v between cities and %v within a city, disk %v%s; %s",
			l.kind(), y[0], w.RoundTrip, zones, w.Sync, describeSwitches(l.Setting), l.medians()),
	}
	for _, city := range y.cities() {
		t.Columns = append(t.Columns, "from "+city+": put", "from "+city+": get")
	}
	for _, s := range y.situations() {
		if err := l.addSituation(ctx, &t, w, y, s); err != nil {
			return t, err
		}
	}
	return t, nil
}

// addSituation measures one row of the table.
func (l *lab) addSituation(ctx context.Context, t *table, w sim.Workload, y layout, s situation) error {
	values := slices.Repeat([]float64{math.NaN()}, len(t.Columns))
	if !s.hasQuorum() {
		t.add(s.name, "no quorum", values...)
		return nil
	}
	var variants []Variant
	for _, city := range y.cities() {
		variants = append(variants, s.variant(w, sim.OpPut, city), s.variant(w, sim.OpGet, city))
	}
	losesLeader := slices.Contains(y.storesIn(s.lost), 1)
	if losesLeader {
		election := situation{stores: y, lost: s.lost}
		variants = append(variants, election.variant(w, sim.OpPut, cityOf(y[0])))
	}
	samples, err := l.measure(ctx, s.name, variants)
	if err != nil {
		return err
	}
	for i := range values {
		values[i] = samples[i].median(P50)
	}
	note := ""
	if losesLeader {
		seconds := samples[len(values)].median(LongestStall) / 1000
		note = fmt.Sprintf("%.1f s down, then %s leads", seconds, s.stores[0])
	}
	t.add(s.name, note, values...)
	return nil
}

func geoBars(t *table) *chart.Picture {
	var rows []chart.BarRow
	for _, r := range t.Rows {
		rows = append(rows, chart.BarRow{Name: r.Label, Values: r.Values})
	}
	return chart.Bars(t.Name, t.Setting, t.Columns, rows)
}
