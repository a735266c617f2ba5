// The read path: five ways to serve a linearizable get, on one workload that includes some puts.

package study

import (
	"context"
	"fmt"

	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
)

// ways are the read modes. Each keeps the switches of the previous ones and turns on one more.
var ways = []struct{ name, adds string }{
	{"through the log", ""},
	{"read index", "read-index"},
	{"lease read", "leases"},
	{"local read", "local-read"},
	{"follower read", "follower-reads"},
}

// reads measures and draws each read mode.
func (l *lab) reads(ctx context.Context) (report, error) {
	const title = "the read path"
	w := adjust(workload(sim.OpGet, 16, zones, writes(10)), l.Setting)
	variants := make([]Variant, len(ways))
	for i := range variants {
		variants[i] = Variant{Workload: w, Setting: l.Setting, Side: ways[i].name}
		for j := 1; j < len(ways); j++ {
			turn(&variants[i].Workload, j <= i, ways[j].adds)
		}
		setLimits(&variants[i].Workload, l.Setting)
	}
	samples, err := l.measure(ctx, title, variants)
	if err != nil {
		return report{}, err
	}

	t := table{Name: title, Setting: l.caption(l.describe(&w))}
	metrics := []Metric{Throughput, GetP50, GetP99, PutP50, Messages, Syncs}
	for _, m := range metrics {
		t.Columns = append(t.Columns, string(m))
	}
	var diagrams []chart.Diagram
	for i, way := range ways {
		var values []float64
		for _, m := range metrics {
			values = append(values, samples[i].median(m))
		}
		t.add(way.name, samples[i].note(), values...)

		sketch := getAfterPut
		if variants[i].FollowerReads {
			sketch.Lanes = []uint64{sim.Clients, 3, 1} // client B's store and the leader
		}
		events, err := sketch.run(variants[i].Workload, sketch.Starts)
		if err != nil {
			return report{}, err
		}
		diagrams = append(diagrams, sketch.diagram(way.name, events))
	}
	caption := fmt.Sprintf("Simulated. Client A sends a put; client B sends a get while the leader is syncing that "+
		"put. Network %v, disk %v. Store 1 leads.", w.RoundTrip, w.Sync)
	all := report{tables: []table{t}, pictures: []*chart.Picture{chart.Sequences(title, caption, diagrams...)}}
	three, err := l.besideThreeStores(ctx, namedWorkload{"local read", w})
	all.append(three)
	return all, err
}
