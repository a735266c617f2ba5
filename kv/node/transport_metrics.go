// The transport's counters, for Prometheus.

package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"tinykv/kv/raftstore/transport"
)

// transportMetrics is a prometheus.Collector for a transport's counters.
type transportMetrics struct{ *transport.Transport }

var (
	trafficDesc = prometheus.NewDesc("tinykv_transport_messages_total",
		"Raft messages to and from other stores, by outcome.", []string{"type"}, nil)
	trafficBytesDesc = prometheus.NewDesc("tinykv_transport_bytes_total",
		"Bytes of raft messages and snapshots to and from other stores.", []string{"type"}, nil)
	framesDesc = prometheus.NewDesc("tinykv_transport_frames_total",
		"Frames to and from other stores. A frame carries one or more raft messages.", []string{"type"}, nil)
	streamsDesc = prometheus.NewDesc("tinykv_transport_streams_total",
		"Streams to other stores: opened, lost, refused_by_peers. Streams from other stores: refused, by reason, and "+
			"superseded by another stream from the same store.", []string{"type"}, nil)
	transfersDesc = prometheus.NewDesc("tinykv_transport_snapshots_total",
		"Snapshots to and from other stores, by direction and outcome: done, failed, busy (too many at a time).",
		[]string{"direction", "outcome"}, nil)
	openDesc    = prometheus.NewDesc("tinykv_transport_open_streams", "Open streams from other stores.", nil, nil)
	waitingDesc = prometheus.NewDesc("tinykv_transport_waiting_messages",
		"Messages queued for other stores.", nil, nil)
)

// Describe implements prometheus.Collector.
func (transportMetrics) Describe(c chan<- *prometheus.Desc) {
	c <- trafficDesc
	c <- trafficBytesDesc
	c <- framesDesc
	c <- streamsDesc
	c <- transfersDesc
	c <- openDesc
	c <- waitingDesc
}

// Collect implements prometheus.Collector.
func (m transportMetrics) Collect(c chan<- prometheus.Metric) {
	s := m.Stats()
	// counts sends one counter per value of the "type" label.
	counts := func(d *prometheus.Desc, values map[string]uint64) {
		for label, n := range values {
			c <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), label)
		}
	}
	counts(trafficDesc, map[string]uint64{
		"sent":                s.Sent.Messages,
		"received":            s.Received.Messages,
		"dropped_full":        s.Dropped.Full,
		"dropped_unreachable": s.Dropped.Unreachable,
		"dropped_partition":   s.Dropped.Cut + s.Cut,
		"dropped_too_large":   s.Dropped.TooLarge,
		"dropped_invalid":     s.Dropped.Invalid + s.Dropped.TooMany,
	})
	counts(framesDesc, map[string]uint64{"sent": s.Sent.Frames, "received": s.Received.Frames})
	counts(trafficBytesDesc, map[string]uint64{
		"sent":               s.Sent.Bytes,
		"received":           s.Received.Bytes,
		"snapshots_sent":     s.SnapshotsSent.Bytes,
		"snapshots_received": s.SnapshotsReceived.Bytes,
	})
	counts(streamsDesc, map[string]uint64{
		"opened":            s.Connected,
		"lost":              s.Lost,
		"refused_by_peers":  s.RefusedByPeers,
		"refused_cluster":   s.Refused.Cluster,
		"refused_store":     s.Refused.Store,
		"refused_version":   s.Refused.Version,
		"refused_malformed": s.Refused.Malformed,
		"refused_silent":    s.Refused.HelloTimeout,
		"refused_too_many":  s.Refused.TooMany,
		"superseded":        s.Refused.Superseded,
	})
	snapshots := func(direction, outcome string, n uint64) {
		c <- prometheus.MustNewConstMetric(transfersDesc, prometheus.CounterValue, float64(n), direction, outcome)
	}
	snapshots("sent", "done", s.SnapshotsSent.Done)
	snapshots("sent", "failed", s.SnapshotsSent.Failed)
	snapshots("sent", "busy", s.SnapshotsSent.Busy)
	snapshots("received", "done", s.SnapshotsReceived.Done)
	snapshots("received", "failed", s.SnapshotsReceived.Failed)
	snapshots("received", "busy", s.SnapshotsReceived.Busy)
	c <- prometheus.MustNewConstMetric(openDesc, prometheus.GaugeValue, float64(s.OpenStreams))
	c <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(s.WaitingMessages))
}
