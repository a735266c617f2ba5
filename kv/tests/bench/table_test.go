// The table that benchmarks use to collect the results of all rounds and print their medians. A
// round is one repetition of all of a benchmark's measurements; see the -rounds flag.

package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// table holds the results of every round, for each system and operation.
type table struct{ rows []*row }

// row holds the results for one system, operation and number of clients. A round that skipped the
// system has no result.
type row struct {
	system, operation string
	clients           int
	paces             map[int]pace // by round
}

// measure runs an operation on a system, with one client and then with a hundred.
func (t *table) measure(b *testing.B, round int, name, operation string, s *system, do operation) {
	b.Helper()
	for _, clients := range []int{1, 100} {
		b.Run(fmt.Sprintf("%s/%s/%d", name, operation, clients), func(b *testing.B) {
			before := map[int]time.Duration{}
			for _, pid := range s.pids {
				before[pid] = cpuOf(b, []int{pid})
			}
			own := ownCPU()
			p := run(b, clients, do)
			p.client = (ownCPU() - own) / time.Duration(b.N)
			for _, pid := range s.pids {
				used := (cpuOf(b, []int{pid}) - before[pid]) / time.Duration(b.N)
				p.servers += used
				p.busiest = max(p.busiest, used)
			}
			b.ReportMetric(micros(p.client), "client-cpu-µs")
			b.ReportMetric(micros(p.servers), "servers-cpu-µs")
			// b.Run calls this function repeatedly with increasing b.N; the last result is kept.
			t.row(name, operation, clients).paces[round] = p
		})
	}
}

// find returns a row, or nil if nothing was measured for it.
func (t *table) find(system, operation string, clients int) *row {
	for _, r := range t.rows {
		sameBenchmark := r.system == system && r.operation == operation
		if sameBenchmark && r.clients == clients {
			return r
		}
	}
	return nil
}

// row returns a row, adding it if it is missing.
func (t *table) row(system, operation string, clients int) *row {
	r := t.find(system, operation, clients)
	if r == nil {
		r = &row{system: system, operation: operation, clients: clients, paces: map[int]pace{}}
		t.rows = append(t.rows, r)
	}
	return r
}

// String formats the table as Markdown. The "of etcd" column is a row's rate divided by etcd's rate
// in the same round, taking the median over all rounds. Puts are compared with etcd's put, and all
// reads with its linearizable get on the same data.
func (t *table) String() string {
	// Sort puts before reads, and then by increasing number of clients.
	place := map[string]int{"put": 0, "get": 1, "large": 2}
	slices.SortStableFunc(t.rows, func(a, b *row) int {
		return cmp.Or(cmp.Compare(place[a.kind()], place[b.kind()]), cmp.Compare(a.clients, b.clients))
	})
	var text strings.Builder
	text.WriteString("| operation | clients | system | ops/s | of etcd | p50 ms | p99 ms | CPU µs, " +
		"servers + client |\n")
	text.WriteString("|---|---|---|---|---|---|---|---|\n")
	for _, r := range t.rows {
		ofEtcd := "–"
		if etcd := t.find("etcd", r.kind(), r.clients); etcd != nil {
			ratio := r.median(func(round int) float64 { return r.paces[round].rate / etcd.paces[round].rate })
			ofEtcd = fmt.Sprintf("%.2f", ratio)
		}
		rate := r.medianOf(func(p pace) float64 { return p.rate })
		p50 := r.medianOf(func(p pace) float64 { return micros(p.p50) / 1000 })
		p99 := r.medianOf(func(p pace) float64 { return micros(p.p99) / 1000 })
		serversCPU := r.medianOf(func(p pace) float64 { return micros(p.servers) })
		clientCPU := r.medianOf(func(p pace) float64 { return micros(p.client) })
		fmt.Fprintf(&text, "| %s | %d | %s | %.0f | %s | %.2f | %.1f | %.0f + %.0f |\n",
			r.operation, r.clients, r.system, rate, ofEtcd, p50, p99, serversCPU, clientCPU)
	}
	return text.String()
}

// kind returns the etcd operation that the row is compared with.
func (r *row) kind() string {
	if r.operation == "put" || r.operation == "large" {
		return r.operation
	}
	return "get"
}

// medianOf is like median, for a figure that depends only on this row's pace.
func (r *row) medianOf(figure func(pace) float64) float64 {
	return r.median(func(round int) float64 { return figure(r.paces[round]) })
}

// median returns the median of a figure over all rounds. With an even number of rounds, it returns
// the lower middle value.
func (r *row) median(figure func(round int) float64) float64 {
	var all []float64
	for round := range r.paces {
		all = append(all, figure(round))
	}
	slices.Sort(all)
	return all[(len(all)-1)/2]
}
