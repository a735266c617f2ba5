// The cluster's state as Prometheus metrics, using PD's names. Only the leader reports this state,
// so summing over all schedulers doesn't count anything twice.

package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"tinykv/scheduler/balance"
	"tinykv/scheduler/cluster"
	"tinykv/scheduler/server"
)

var (
	roleDesc = prometheus.NewDesc("service_member_role", "1 if this scheduler is the leader.",
		[]string{"service"}, nil)
	clusterDesc = prometheus.NewDesc("pd_cluster_status",
		"Stores by state, replicas (region_count), leaders, and bytes across all disks.", []string{"type"}, nil)
	storeDesc = prometheus.NewDesc("pd_scheduler_store_status",
		"A store's replicas, their size in MiB, its leaders, and its disk space in bytes.",
		[]string{"address", "store", "type"}, nil)
	regionsDesc  = prometheus.NewDesc("pd_regions_status", "Regions with a problem.", []string{"type"}, nil)
	problemsDesc = prometheus.NewDesc("tinykv_problems",
		"Schedulers, stores or regions with a problem in the health report.", []string{"kind", "severity"}, nil)
)

// metricsHandler serves the scheduler and cluster metrics. It also serves the default registry,
// which contains the etcd and Go runtime metrics.
func metricsHandler(s *server.Server) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(append(s.Metrics(), stateMetrics{s})...)
	return promhttp.HandlerFor(prometheus.Gatherers{registry, prometheus.DefaultGatherer}, promhttp.HandlerOpts{})
}

// stateMetrics is a prometheus.Collector that computes the cluster's metrics on each scrape.
type stateMetrics struct{ server *server.Server }

// Describe implements prometheus.Collector.
func (stateMetrics) Describe(c chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{roleDesc, clusterDesc, storeDesc, regionsDesc, problemsDesc} {
		c <- d
	}
}

// Collect implements prometheus.Collector.
func (m stateMetrics) Collect(c chan<- prometheus.Metric) {
	leads := uint64(0)
	health, _ := m.server.Health()
	_ = m.server.Inspect(func(s server.State) error { // an error means this scheduler isn't the leader
		leads = 1
		collectStores(c, s)
		collectRegions(c, s, health)
		collectProblems(c, health)
		return nil
	})
	c <- gauge(roleDesc, leads, "PD")
}

func collectStores(c chan<- prometheus.Metric, s server.State) {
	states := map[balance.StoreStatus]uint64{}
	totals := map[string]uint64{}
	for _, info := range s.Cluster.Stores() {
		states[s.Balancer.StoreStatus(&info, s.Now)]++
		if info.Store.State == cluster.Tombstone {
			continue
		}
		totals["region_count"] += uint64(info.Load.Replicas)
		totals["leader_count"] += uint64(info.Load.Leaders)
		totals["storage_size"] += info.Stats.UsedSize
		totals["storage_capacity"] += info.Stats.Capacity
		for kind, value := range map[string]uint64{
			"region_count":    uint64(info.Load.Replicas),
			"region_size":     uint64(info.Load.Bytes >> 20), // in MiB
			"leader_count":    uint64(info.Load.Leaders),
			"store_capacity":  info.Stats.Capacity,
			"store_available": info.Stats.Available,
			"store_used":      info.Stats.UsedSize,
		} {
			c <- gauge(storeDesc, value, info.Store.Address, strconv.FormatUint(info.Store.ID, 10), kind)
		}
	}
	for _, state := range []balance.StoreStatus{
		balance.Up, balance.Disconnected, balance.Down, balance.Stuck, balance.Offline, balance.Tombstone,
	} {
		c <- gauge(clusterDesc, states[state], "store_"+strings.ToLower(string(state))+"_count")
	}
	for kind, value := range totals {
		c <- gauge(clusterDesc, value, kind)
	}
}

// collectRegions sends the number of regions that fail each of PD's checks (see regions.go).
func collectRegions(c chan<- prometheus.Metric, s server.State, health cluster.Health) {
	failed := failedChecks(s, health)
	for _, name := range checks {
		// "miss-peer" becomes "miss-peer-region-count", and "empty-region" becomes
		// "empty-region-count".
		label := strings.TrimSuffix(name, "-region") + "-region-count"
		c <- gauge(regionsDesc, uint64(len(failed[name])), label)
	}
}

func collectProblems(c chan<- prometheus.Metric, health cluster.Health) {
	type labels struct{ kind, severity string }
	counts := map[labels]uint64{}
	for _, p := range health {
		subjects := max(1, len(p.Regions)) // a problem affecting several regions counts once per region
		counts[labels{p.Kind.String(), p.Severity()}] += uint64(subjects)
	}
	for l, count := range counts {
		c <- gauge(problemsDesc, count, l.kind, l.severity)
	}
}

func gauge(d *prometheus.Desc, value uint64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
}
