// Server metrics, using PD's names.

package server

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	timestamps            prometheus.Histogram
	heartbeats, operators *prometheus.CounterVec
}

func newMetrics() *metrics {
	return &metrics{
		timestamps: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "pd_server_handle_tso_duration_seconds", Help: "Time to allocate a batch of timestamps.",
			Buckets: prometheus.ExponentialBuckets(1e-6, 4, 12), // 1 microsecond to 4 seconds
		}),
		heartbeats: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "pd_scheduler_region_heartbeat", Help: "Region heartbeats, by status: ok, err (stale or invalid).",
			ConstLabels: prometheus.Labels{"type": "report"},
		}, []string{"status"}),
		operators: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "pd_schedule_operators_count", Help: "Operators started, by reason.",
			ConstLabels: prometheus.Labels{"event": "create"},
		}, []string{"type"}),
	}
}

// Metrics returns collectors that accumulate across all of this server's leaderships.
func (s *Server) Metrics() []prometheus.Collector {
	return []prometheus.Collector{s.metrics.timestamps, s.metrics.heartbeats, s.metrics.operators}
}

func (m *metrics) countHeartbeat(err error) {
	status := "ok"
	if err != nil {
		status = "err"
	}
	m.heartbeats.WithLabelValues(status).Inc()
}
