// Scale-out: how throughput grows with the number of stores, and where it stops growing.

package study

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"tinykv/kv/sim"
	"tinykv/labs/study/chart"
	"tinykv/labs/study/request"
)

// clusterSizes are the store counts the study measures, up to its largest cluster.
var clusterSizes = []int{3, 7, 16, 32, 64}

// sizesUpTo returns the sizes in ascending order, ending with the given one.
func sizesUpTo(largest int) []int {
	smaller, _ := slices.BinarySearch(clusterSizes, largest)
	return slices.Concat(clusterSizes[:smaller], []int{largest})
}

const (
	defaultLargest  = 16 // stores; the study then takes about ten seconds of CPU time
	largestParallel = 32 // stores; larger clusters run one at a time to bound memory use

	leadersPerStore = 8
	clientsPerStore = 128 // enough to keep three stores busy
	// A transaction takes several times as long to simulate as a put, so fewer clients run them.
	transactorsPerStore = 64

	// With a disk slower than fastDisk, the clients mostly wait and the stores have spare capacity.
	fastDisk = 100 * time.Microsecond
)

// growth is one curve in the study.
type growth struct {
	name      string
	operation sim.Operation
	keys      sim.Distribution
	oneGroup  bool // all stores form one Raft group, as in etcd
}

var (
	groupPuts     = growth{"puts, one group", sim.OpPut, sim.Uniform, true}
	randomPuts    = growth{"puts, random", sim.OpPut, sim.Uniform, false}
	ascendingPuts = growth{"puts, ascending", sim.OpPut, sim.Ascending, false}
	groupGets     = growth{"gets, one group", sim.OpGet, sim.Uniform, true}
	randomGets    = growth{"gets, random", sim.OpGet, sim.Uniform, false}
	skewedGets    = growth{"gets, skewed", sim.OpGet, sim.Skewed, false}
	groupTxns     = growth{"txns, one group", sim.OpTransaction, sim.Uniform, true}
	randomTxns    = growth{"txns, random", sim.OpTransaction, sim.Uniform, false}

	growths = []growth{groupPuts, randomPuts, ascendingPuts, groupGets, randomGets, skewedGets, groupTxns, randomTxns}
)

// variant returns the workload for a given number of stores.
func (g growth) variant(stores int, s request.Setting) Variant {
	clients, operationsEach := clientsPerStore, 6
	if g.operation == sim.OpTransaction {
		clients, operationsEach = transactorsPerStore, 4
	}
	s.Stores = stores
	s.Disk = cmp.Or(s.Disk, fastDisk)
	w := adjust(workload(g.operation, clients*stores, rack), s)
	w.Keys = g.keys
	if !g.oneGroup {
		w.Regions = leadersPerStore * stores
		w.Replicas = usualReplicas
	}
	w.Operations = operationsEach * w.Clients
	if g.keys == sim.Ascending {
		// One leader serves all clients, so a run that is long enough for three stores is long
		// enough for more.
		w.Operations = max(operationsEach*clients*usualReplicas, w.Clients)
	}
	return Variant{Workload: w}
}

// grown is a measured curve.
type grown struct {
	stores     []float64
	throughput []float64
	busiest    float64 // the Busiest metric for the largest cluster
}

// factors returns each throughput as a multiple of the first one.
func (g *grown) factors() (factors []float64) {
	for _, throughput := range g.throughput {
		factors = append(factors, throughput/g.throughput[0])
	}
	return factors
}

// grow measures each curve at the given ascending sizes. Curves for a single Raft group stop at
// maxReplicas stores.
func (l *lab) grow(ctx context.Context, curves []growth, sizes []int) (map[growth]*grown, error) {
	var variants []Variant
	var curveOf []growth // by variant
	for _, stores := range sizes {
		for _, g := range curves {
			if !g.oneGroup || stores <= maxReplicas {
				variants = append(variants, g.variant(stores, l.Setting))
				curveOf = append(curveOf, g)
			}
		}
	}
	samples, err := l.measure(ctx, "scale-out", variants)
	if err != nil {
		return nil, err
	}
	results := map[growth]*grown{}
	for _, g := range curves {
		results[g] = new(grown)
	}
	for i, s := range samples {
		result := results[curveOf[i]]
		result.stores = append(result.stores, float64(variants[i].Stores))
		result.throughput = append(result.throughput, s.median(Throughput))
		result.busiest = s.median(Busiest)
	}
	return results, nil
}

// checkSaturated returns an error unless the clients keep a single Raft group of three stores busy.
// The study adds clients as it adds stores, so it would otherwise credit the stores with the gain
// from the extra clients. The check can't use many regions, because more clients also make their
// batches larger.
func (l *lab) checkSaturated(ctx context.Context) error {
	for _, g := range []growth{groupPuts, groupGets, groupTxns} {
		usual := g.variant(usualReplicas, l.Setting)
		doubled := usual
		doubled.Clients *= 2
		doubled.Operations *= 2
		samples, err := l.measure(ctx, "scale-out", []Variant{usual, doubled})
		if err != nil {
			return err
		}
		if gain := samples[1].median(Throughput) / samples[0].median(Throughput); gain > clearly {
			return fmt.Errorf("network %v and disk %v don't saturate the stores: just doubling the clients raises %q "+
				"by %.0f%%, which would look like a gain from more stores: use delays closer to --network %v "+
				"--disk %v", usual.RoundTrip, usual.Sync, g.name, 100*(gain-1), rack, fastDisk)
		}
	}
	return nil
}

// scaleOut measures and draws all curves.
func (l *lab) scaleOut(ctx context.Context) (report, error) {
	largest := cmp.Or(l.Stores, defaultLargest)
	if largest == clusterSizes[0] {
		return report{}, fmt.Errorf("the study starts at %d stores: pass a larger number to --stores", largest)
	}
	sizes := sizesUpTo(largest)
	own := *l
	own.mode.Runs = 1 // each run has thousands of operations, so the seed matters little
	if largest > largestParallel {
		own.mode.Workers = 1
	}
	if l.Network != 0 || l.Disk != 0 { // a test checks the defaults
		if err := own.checkSaturated(ctx); err != nil {
			return report{}, err
		}
	}
	results, err := own.grow(ctx, growths, sizes)
	if err != nil {
		return report{}, err
	}

	w := randomPuts.variant(largest, l.Setting)
	setting := fmt.Sprintf("Each store adds %d leaders and %d clients, or %d clients for two-key transactions; value "+
		"%d, network %v, disk %v; %s",
		leadersPerStore, clientsPerStore, transactorsPerStore, w.ValueBytes, w.RoundTrip, w.Sync, own.medians())
	t := growthTable(results, sizes)
	t.Setting = l.kind() + "; thousands of operations per second. The stores form one Raft group, " +
		"or have many regions with random, ascending or skewed keys. " +
		"The last two columns describe a row's largest cluster: its gain over 3 stores, " +
		"and the busiest store's share of the requests. " + setting
	picture := growthPlots(results, sizes, "Simulated. "+setting)
	return report{tables: []table{t}, pictures: []*chart.Picture{picture}}, nil
}

// growthTable returns one row per curve and one column per size.
func growthTable(results map[growth]*grown, sizes []int) table {
	t := table{Name: "scale-out"}
	for _, stores := range sizes {
		t.Columns = append(t.Columns, fmt.Sprint("stores ", stores))
	}
	t.Columns = append(t.Columns, "factor", string(Busiest))
	for _, g := range growths {
		result := results[g]
		values := slices.Repeat([]float64{math.NaN()}, len(sizes))
		for i, throughput := range result.throughput {
			values[i] = throughput / 1000
		}
		factors := result.factors()
		t.add(g.name, "", append(values, factors[len(factors)-1], result.busiest)...)
	}
	return t
}

// growthPlots plots each operation alongside a single Raft group, on logarithmic axes so that the
// small clusters can be told apart. The last plot shows the curves that flatten.
func growthPlots(results map[growth]*grown, sizes []int, caption string) *chart.Picture {
	stores := chart.Axis{Name: "stores (log scale)", Log: true}
	for _, n := range sizes {
		stores.Ticks = append(stores.Ticks, chart.Tick{Value: float64(n), Label: fmt.Sprint(n)})
	}
	besideGroup := func(name string, group, regions growth) chart.Plot {
		plot := chart.Plot{X: stores, Y: chart.Axis{Name: name, Log: true}}
		for _, g := range []growth{group, regions} {
			plot.Curves = append(plot.Curves, chart.Curve{X: results[g].stores, Y: results[g].throughput})
		}
		return plot
	}
	ends := chart.Plot{X: chart.Axis{Name: "stores"}, Y: chart.Axis{Name: "gain over 3 stores (random: puts)"}}
	ends.Curves = []chart.Curve{{}} // this plot omits the single-group series
	for _, g := range []growth{randomPuts, skewedGets, ascendingPuts} {
		ends.Curves = append(ends.Curves, chart.Curve{X: results[g].stores, Y: results[g].factors()})
	}
	return chart.Plots("scale-out", caption,
		[]string{"one Raft group", "random keys", "skewed gets", "ascending puts"},
		besideGroup("puts/s", groupPuts, randomPuts),
		besideGroup("gets/s", groupGets, randomGets),
		besideGroup("transactions/s", groupTxns, randomTxns),
		ends)
}
