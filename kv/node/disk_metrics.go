// Disk and engine metrics, using TiKV's names.

package node

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
	"tinykv/kv/raftstore/raftlog/segment"
)

var (
	storeSizeDesc = prometheus.NewDesc("tikv_store_size_bytes",
		"Disk space: capacity, available, and used by the engines.", []string{"type"}, nil)
	engineSizeDesc     = engineDesc("size_bytes", "Size of an engine's files.")
	tablesDesc         = engineDesc("num_files_at_level", "Tables per level of an engine.", "level")
	engineEventsDesc   = engineDesc("event_total", "Completed background jobs: flush, compaction.", "type")
	compactionFlowDesc = engineDesc("compaction_flow_bytes",
		"Compaction I/O: bytes_read, bytes_written.", "type")
	pendingCompactionDesc = engineDesc("pending_compaction_bytes", "Estimated bytes that compactions have yet "+
		"to write.")
	syncsDesc = prometheus.NewDesc("tinykv_engine_syncs_total",
		"Syncs of an engine's files.", []string{"db"}, nil)
	stallDesc = engineDesc("stall_micro_seconds", "How long writes have waited for flushes and compactions.")
)

// engineDesc describes an engine metric. The metric's first label is db, the engine's name.
func engineDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("tikv_engine_"+name, help, append([]string{"db"}, labels...), nil)
}

// diskMetrics implements prometheus.Collector.
type diskMetrics struct {
	system   system
	dir      string
	engines  map[string]engine.Engine // keyed by the db label: kv for the data, raft for the log
	segments *segment.Log             // the raft log if it is kept in segment files instead of an engine; otherwise nil
}

// Describe implements prometheus.Collector.
func (m diskMetrics) Describe(c chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, c) }

// Collect implements prometheus.Collector.
func (m diskMetrics) Collect(c chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value uint64, labels ...string) {
		c <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
	}
	counter := func(d *prometheus.Desc, value uint64, labels ...string) {
		c <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(value), labels...)
	}

	capacity, available := m.system.diskSpace(m.dir)
	gauge(storeSizeDesc, capacity, "capacity")
	gauge(storeSizeDesc, available, "available")

	used := uint64(0) // bytes used by the raft log and all engines
	if m.segments != nil {
		used = m.segments.DiskBytes()
		gauge(engineSizeDesc, used, "raft")
	}
	for db, e := range m.engines {
		p, ok := e.(*pebble.Engine)
		if !ok {
			return // badger has no statistics
		}
		s, err := p.Stats()
		if err != nil {
			return // the engine is closed because the store is stopping
		}
		used += s.DiskBytes
		gauge(engineSizeDesc, s.DiskBytes, db)
		for level, tables := range s.Tables {
			gauge(tablesDesc, uint64(tables), db, strconv.Itoa(level))
		}
		counter(engineEventsDesc, uint64(s.Flushes), db, "flush")
		counter(engineEventsDesc, uint64(s.Compactions), db, "compaction")
		counter(compactionFlowDesc, s.CompactionReadBytes, db, "bytes_read")
		counter(compactionFlowDesc, s.CompactionWrittenBytes, db, "bytes_written")
		gauge(pendingCompactionDesc, s.PendingCompactionBytes, db)
		counter(syncsDesc, s.Syncs, db)
		counter(stallDesc, uint64(s.Stalled.Microseconds()), db)
	}
	gauge(storeSizeDesc, used, "used")
}
