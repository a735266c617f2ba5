// Comparisons, and how to run an experiment in virtual time.

package study

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"time"

	"tinykv/kv/raftstore/transport"
	"tinykv/kv/sim"
	"tinykv/kv/sim/simkit"
	"tinykv/labs/study/request"
)

// Metric is the name of a measured number (a figure), with its unit.
type Metric string

// The metrics. A metric per operation is the total of all stores, divided by the number of
// operations. Less is better, except for Throughput.
const (
	Throughput   Metric = "ops/s"
	P50          Metric = "p50 ms"
	P99          Metric = "p99 ms"
	LongestPause Metric = "longest pause ms" // between two successful operations
	Messages     Metric = "messages/op"      // between stores
	Frames       Metric = "frames/op"        // the network frames that carry these messages
	Bytes        Metric = "bytes/op"         // the size of these frames
	Syncs        Metric = "syncs/op"         // the syncs of the raft log
	Entries      Metric = "entries sent/op"  // each log entry is sent to two followers
	DataWrites   Metric = "data batches/op"
)

// Comparison is the result of an experiment.
type Comparison struct {
	Name    string `json:"name"`
	Setting string `json:"setting"`
	Rows    []Row  `json:"rows"`
}

// Row is a figure without and with the optimization.
type Row struct {
	Metric Metric  `json:"metric"`
	Off    float64 `json:"off"`
	On     float64 `json:"on"`
}

// Workloads returns the workloads without and with the optimization. The fields of s that are not
// zero replace the experiment's own values.
func (e *Experiment) Workloads(s request.Setting) (off, on sim.Workload) {
	w := e.Workload
	w.RoundTrip = cmp.Or(s.Network, w.RoundTrip)
	w.Sync = cmp.Or(s.Disk, w.Sync)
	// A client waits for a random time, up to Think, before each operation. Without that wait, all
	// clients would call at the same instant, again and again.
	w.Think = cmp.Or(w.Think, w.RoundTrip)
	w.FrameBytes = transport.FrameBytes
	// A workload with a duration is about faults or idle regions, not about load. It keeps its
	// number of clients, and needs no number of operations.
	if w.Duration == 0 {
		w.Clients = cmp.Or(s.Clients, w.Clients)
		w.Operations = max(100, 16*w.Clients)
	}
	off, on = w, w
	e.Off(&off)
	// Vary the time of a sync. If all syncs took equally long, the loops of the stores would run in
	// lockstep, and differences of microseconds would decide the result.
	off.Jitter, on.Jitter = off.Sync/2, on.Sync/2
	return off, on
}

// Simulate runs the experiment in virtual time.
func (e *Experiment) Simulate(s request.Setting) (Comparison, error) {
	off, on := e.Workloads(s)
	var figures [2]map[Metric]float64 // without and with the optimization
	for i, w := range []sim.Workload{off, on} {
		m, err := sim.Measure(w)
		if err != nil {
			return Comparison{}, err
		}
		figures[i] = Timings(m.Latencies, m.Elapsed)
		figures[i][LongestPause] = millis(m.LongestPause)
		totals := map[Metric]int{
			Messages:   m.Messages,
			Frames:     m.Frames,
			Bytes:      m.Bytes,
			Syncs:      m.LogSyncs,
			Entries:    m.Entries,
			DataWrites: m.DataWrites,
		}
		for metric, total := range totals {
			figures[i][metric] = float64(total) / float64(len(m.Latencies))
		}
	}
	c := Comparison{Name: e.Name,
		Setting: fmt.Sprintf("%s; clients %d, network %v, disk %v", e.What, off.Clients, off.RoundTrip, off.Sync)}
	c.Add(figures, Throughput, P50, P99, Messages, Bytes, Syncs, Entries)
	c.Add(figures, slices.Concat(e.Better, e.Worse)...)
	return c, nil
}

// draw writes the page of one operation of one client, without faults.
func (e *Experiment) draw(r *request.Request) error {
	off, on := e.Workloads(r.Setting)
	w := on
	title := "One operation with " + e.Name
	if r.Off {
		w = off
		title = "One operation without " + e.Name
	}
	w.Clients = 1
	w.Operations = 1
	w.Think = 0
	w.Jitter = 0
	w.Faults = nil
	w.LogEvents = true
	m, err := sim.Measure(w)
	if err != nil {
		return err
	}
	page := simkit.Timeline{Title: title, Unit: "ms", EventLog: m.EventLog,
		Summary: fmt.Sprintf("A round trip takes %v and a sync %v. The client waits for %v.",
			w.RoundTrip, w.Sync, m.Latencies[0])}
	return os.WriteFile(r.HTML, page.HTML(), 0o644)
}

// Add adds a row for each metric that has no row yet. figures[0] is without the optimization,
// figures[1] with it.
func (c *Comparison) Add(figures [2]map[Metric]float64, metrics ...Metric) {
	for _, m := range metrics {
		if !slices.ContainsFunc(c.Rows, func(r Row) bool { return r.Metric == m }) {
			c.Rows = append(c.Rows, Row{Metric: m, Off: figures[0][m], On: figures[1][m]})
		}
	}
}

// Timings returns Throughput, P50 and P99. The latencies must be ascending, and there must be at
// least one.
func Timings(latencies []time.Duration, elapsed time.Duration) map[Metric]float64 {
	n := len(latencies)
	return map[Metric]float64{
		Throughput: float64(n) / elapsed.Seconds(),
		P50:        millis(latencies[n/2]),
		P99:        millis(latencies[(n-1)*99/100]),
	}
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
