// The cost of more replicas: with --stores, a study ends by running the same workload on three
// stores.

package study

import (
	"cmp"
	"context"
	"fmt"

	"tinykv/kv/sim"
)

const (
	usualReplicas = 3
	maxReplicas   = 7
)

// namedWorkload is a row in a table.
type namedWorkload struct {
	name string
	sim.Workload
}

// besideThreeStores returns a table comparing each workload with the same one on three stores. The
// workloads differ only in their operation. The report is empty unless the user asked for more
// stores, without a sweep or slow followers.
func (l *lab) besideThreeStores(ctx context.Context, rows ...namedWorkload) (report, error) {
	if l.Stores <= usualReplicas || l.Sweep.Name != "" || l.SlowFollower > 0 {
		return report{}, nil
	}
	var variants []Variant
	for _, row := range rows {
		more := Variant{Workload: row.Workload, Setting: l.Setting, Side: row.name}
		setLimits(&more.Workload, l.Setting)
		three := more
		three.Stores = usualReplicas
		variants = append(variants, three, more)
	}
	shared := rows[0].Workload
	shared.Stores = 0 // the columns show the store count
	t := table{
		Name:    fmt.Sprintf("%d stores vs. %d", l.Stores, usualReplicas),
		Setting: l.caption(l.describe(&shared)),
		Heading: "stores",
	}
	samples, err := l.measure(ctx, t.Name, variants)
	if err != nil {
		return report{}, err
	}

	metrics := []Metric{Throughput, P50, Messages}
	for _, m := range metrics {
		t.Columns = append(t.Columns, fmt.Sprint(m, " ", usualReplicas), fmt.Sprint(m, " ", l.Stores))
	}
	for i, row := range rows {
		var values []float64
		for _, m := range metrics {
			values = append(values, samples[2*i].median(m), samples[2*i+1].median(m))
		}
		t.add(row.name, cmp.Or(samples[2*i].note(), samples[2*i+1].note()), values...)
	}
	return report{tables: []table{t}}, nil
}

// putsAndGetsBesideThreeStores is for studies that have no single workload. It runs the ladder's
// workloads within a rack, on stores with the default optimizations.
func (l *lab) putsAndGetsBesideThreeStores(ctx context.Context) (report, error) {
	var rows []namedWorkload
	for _, d := range []ladder{writeLadder, readLadder} {
		rows = append(rows, namedWorkload{d.what, adjust(workload(d.operation, ladderClients, rack), l.Setting)})
	}
	return l.besideThreeStores(ctx, rows...)
}
