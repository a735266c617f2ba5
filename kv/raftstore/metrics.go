// Metrics for Prometheus.

package raftstore

import (
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/raft"
)

// maxRegionGauges is how many regions get their own gauges.
const maxRegionGauges = 100

// Metrics counts what a store does. It is a prometheus.Collector.
type Metrics struct {
	store atomic.Pointer[RaftStore]   // nil until Open
	core  atomic.Pointer[store.Stats] // the loop's latest copy of the state machine's counters

	turns, logSyncs, dataWrites, dataBytes, dataSyncs prometheus.Counter
	sent, received                                    prometheus.Counter
	taken, logDuration, dataDuration                  prometheus.Histogram
	reads, answers, snapshots                         *prometheus.CounterVec
	byLease, byIndex, answeredOK                      prometheus.Counter // the most used counters in reads and answers
}

// NewMetrics returns metrics that start at zero.
func NewMetrics() *Metrics {
	duration := prometheus.ExponentialBuckets(20e-6, 2, 18) // 20 microseconds to 2.6 seconds
	m := &Metrics{
		turns:      counter("turns_total", "Loop turns that had effects."),
		logSyncs:   counter("log_syncs_total", "Raft log syncs, each shared by all regions in a turn."),
		dataWrites: counter("data_writes_total", "Batches written to the data engine, without a sync."),
		dataBytes:  counter("data_written_bytes_total", "Bytes in batches written to the data engine."),
		dataSyncs:  counter("data_syncs_total", "Data engine syncs, after which the raft log can be compacted."),
		sent:       counter("messages_sent_total", "Messages sent to other stores."),
		received:   counter("messages_received_total", "Messages received from other stores."),
		taken: histogram(prefix+"events_per_turn",
			"Events per loop turn.", prometheus.ExponentialBuckets(1, 2, 14)),
		logDuration: histogram("tikv_raftstore_append_log_duration_seconds",
			"Duration of a raft log write, including its sync.", duration),
		dataDuration: histogram(prefix+"data_write_duration_seconds", "Duration of a data engine write.", duration),
		reads:        vector("reads_total", "Reads, by how the leader confirmed its leadership: lease, index.", "type"),
		answers: vector("answers_total",
			"Answers from the loop, by outcome: ok, not_leader, stale, undetermined, busy, epoch_not_match, "+
				"bad_split, bad_merge, bad_change, no_quorum, other.", "outcome"),
		snapshots: vector("snapshots_total", "Snapshots: sent, send_failed, received, installed.", "type"),
	}
	m.byLease = m.reads.WithLabelValues("lease")
	m.byIndex = m.reads.WithLabelValues("index")
	m.answeredOK = m.answers.WithLabelValues("ok")
	return m
}

// prefix is the name prefix for metrics that TiKV does not have.
const prefix = "tinykv_store_"

func counter(name, help string) prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{Name: prefix + name, Help: help})
}

func histogram(name, help string, buckets []float64) prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
}

func vector(name, help, label string) *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help}, []string{label})
}

var (
	regionsDesc = prometheus.NewDesc("tikv_raftstore_region_count",
		"Peers on this store: region (all), leader.", []string{"type"}, nil)
	wakingDesc = prometheus.NewDesc(prefix+"active_peers",
		"Peers that aren't hibernating: awake, or in an overloaded store's backlog.", []string{"type"}, nil)
	termDesc    = prometheus.NewDesc(prefix+"region_term", "Raft term of a peer.", []string{"region"}, nil)
	appliedDesc = prometheus.NewDesc(prefix+"region_applied_index",
		"Index of a peer's last applied log entry.", []string{"region"}, nil)
	lastDesc = prometheus.NewDesc(prefix+"region_last_index", "Index of a peer's last log entry.",
		[]string{"region"}, nil)
	leadsDesc = prometheus.NewDesc(prefix+"region_leader", "1 if this store leads the region.",
		[]string{"region"}, nil)
	refusedDesc = prometheus.NewDesc(prefix+"refused_total",
		"Refused messages and snapshots from other stores, by reason.",
		[]string{"reason"}, nil)
	coreDesc = prometheus.NewDesc(prefix+"core_total",
		"Work done by the store: events, proposals, reads, peer_ticks, snapshots_begun, snapshots_taken.",
		[]string{"type"}, nil)
)

func (m *Metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.turns, m.logSyncs, m.dataWrites, m.dataBytes, m.dataSyncs, m.sent, m.received,
		m.taken, m.logDuration, m.dataDuration, m.reads, m.answers, m.snapshots}
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(c chan<- *prometheus.Desc) {
	for _, each := range m.collectors() {
		each.Describe(c)
	}
	descs := []*prometheus.Desc{
		regionsDesc, wakingDesc, termDesc, appliedDesc, lastDesc, leadsDesc, refusedDesc, coreDesc,
	}
	for _, d := range descs {
		c <- d
	}
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(c chan<- prometheus.Metric) {
	for _, each := range m.collectors() {
		each.Collect(c)
	}
	if s := m.store.Load(); s != nil {
		collectViews(c, s.Views())
	}
	if stats := m.core.Load(); stats != nil {
		collectStats(c, stats)
	}
}

func collectStats(c chan<- prometheus.Metric, stats *store.Stats) {
	for reason, n := range stats.Refused {
		c <- prometheus.MustNewConstMetric(refusedDesc, prometheus.CounterValue, float64(n),
			replica.Reason(reason).String())
	}
	c <- gauge(wakingDesc, float64(stats.AwakePeers), "awake")
	c <- gauge(wakingDesc, float64(stats.BacklogPeers), "backlog")
	work := map[string]uint64{
		"events":          stats.Events,
		"proposals":       stats.Proposals,
		"reads":           stats.Reads,
		"peer_ticks":      stats.PeerTicks,
		"snapshots_begun": stats.SnapshotsSent,
		"snapshots_taken": stats.SnapshotsTaken,
	}
	for what, n := range work {
		c <- prometheus.MustNewConstMetric(coreDesc, prometheus.CounterValue, float64(n), what)
	}
}

// collectViews sends the peer and leader counts, and the gauges for the first maxRegionGauges
// regions.
func collectViews(c chan<- prometheus.Metric, views []replica.View) {
	leaders := 0.0
	for i, v := range views {
		leads := 0.0
		if v.Leads() {
			leads = 1
		}
		leaders += leads
		if i >= maxRegionGauges {
			continue
		}
		id := strconv.FormatUint(v.Region.ID, 10)
		c <- gauge(termDesc, float64(v.Term), id)
		c <- gauge(appliedDesc, float64(v.Applied.Index), id)
		c <- gauge(lastDesc, float64(v.Last), id)
		c <- gauge(leadsDesc, leads, id)
	}
	c <- gauge(regionsDesc, float64(len(views)), "region")
	c <- gauge(regionsDesc, leaders, "leader")
}

func gauge(d *prometheus.Desc, value float64, label string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, label)
}

func (m *Metrics) wroteLog(d engine.Durability, took time.Duration) {
	if d == engine.Synced {
		m.logSyncs.Inc()
		m.logDuration.Observe(took.Seconds())
	}
}

func (m *Metrics) wroteData(bytes int, took time.Duration) {
	m.dataWrites.Inc()
	m.dataBytes.Add(float64(bytes))
	m.dataDuration.Observe(took.Seconds())
}

func (m *Metrics) answered(err error) {
	if err == nil {
		m.answeredOK.Inc()
		return
	}
	m.answers.WithLabelValues(outcome(err)).Inc()
}

// outcome returns the label for an error.
func outcome(err error) string {
	var (
		notLeader    *region.NotLeaderError
		stale        *region.StaleCommandError
		undetermined *region.UndeterminedError
		busy         *region.BusyError
		epoch        *region.EpochNotMatchError
	)
	switch {
	case errors.As(err, &notLeader):
		return "not_leader"
	case errors.As(err, &stale):
		return "stale"
	case errors.As(err, &undetermined):
		return "undetermined"
	case errors.As(err, &busy):
		return "busy"
	case errors.As(err, &epoch):
		return "epoch_not_match"
	case errors.Is(err, store.ErrBadSplit):
		return "bad_split"
	case errors.Is(err, store.ErrBadMerge):
		return "bad_merge"
	case errors.Is(err, raft.ErrBadConfChange):
		return "bad_change"
	case errors.Is(err, store.ErrNoQuorum):
		return "no_quorum"
	}
	return "other"
}
