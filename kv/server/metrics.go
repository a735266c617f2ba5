// Request metrics.

package server

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tinykv/proto/tikvpb"
)

// messageTypes maps a method name to TiKV's label for it, such as KvBatchGet to kv_batch_get. Names
// in a frame have no Kv prefix, so BatchGet has the same label.
var messageTypes = func() map[string]string {
	types := map[string]string{}
	wordEnd := regexp.MustCompile(`([a-z])([A-Z])`) // a lowercase letter followed by an uppercase one
	for _, m := range tikvpb.Tikv_ServiceDesc.Methods {
		label := strings.ToLower(wordEnd.ReplaceAllString(m.MethodName, "${1}_$2"))
		types[m.MethodName] = label
		types[strings.TrimPrefix(m.MethodName, "Kv")] = label
	}
	return types
}()

// Metrics counts both unary requests and requests in frames. It is a prometheus.Collector.
type Metrics struct {
	requests *prometheus.CounterVec
	duration *prometheus.HistogramVec
	running  prometheus.Gauge
	frame    prometheus.Histogram
	waits    *prometheus.CounterVec
	results  prometheus.Counter

	overloads atomic.Uint64
}

// Overloads returns how many requests were rejected because too many were in progress or waiting,
// or because there was no memory for their responses.
func (m *Metrics) Overloads() uint64 { return m.overloads.Load() }

// NewMetrics returns metrics that start at zero.
func NewMetrics() *Metrics {
	return &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tinykv_requests_total",
			Help: "Requests, by method and outcome: ok, region_error, key_error (a lock or a conflict), error, " +
				"status (a gRPC status).",
		}, []string{"method", "outcome"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "tikv_grpc_msg_duration_seconds",
			Help:    "Time from the arrival of a request to its response, by method.",
			Buckets: prometheus.ExponentialBuckets(50e-6, 2, 18), // 50 microseconds to 6.5 seconds
		}, []string{"type"}),
		running: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "tinykv_requests_running",
			Help: "Requests in progress.",
		}),
		frame: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "tinykv_batch_commands_responses",
			Help:    "Responses per frame of a BatchCommands stream.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 8), // 1 to 128
		}),
		waits: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "tinykv_lock_waits_total",
			Help: "Waits in the store for another transaction's lock, by request (read, prewrite, lock) and outcome " +
				"(released, region_changed, deadlock, timeout).",
		}, []string{"request", "outcome"}),
		results: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "tikv_coprocessor_response_bytes",
			Help: "Bytes in coprocessor results.",
		}),
	}
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(c chan<- *prometheus.Desc) {
	m.requests.Describe(c)
	m.duration.Describe(c)
	m.running.Describe(c)
	m.frame.Describe(c)
	m.waits.Describe(c)
	m.results.Describe(c)
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(c chan<- prometheus.Metric) {
	m.requests.Collect(c)
	m.duration.Collect(c)
	m.running.Collect(c)
	m.frame.Collect(c)
	m.waits.Collect(c)
	m.results.Collect(c)
}

// waited counts a wait for a lock.
func (m *Metrics) waited(request, outcome string) { m.waits.WithLabelValues(request, outcome).Inc() }

// observe counts a request that finished with err.
func (m *Metrics) observe(method string, took time.Duration, err error, req any) {
	outcome := "error"
	switch {
	case err == nil:
		outcome = "ok"
	case regionError(err, req) != nil:
		outcome = "region_error"
		if errors.Is(err, errTooManyRequests) || errors.Is(err, errNoMemory) || errors.Is(err, errQueueFull) {
			m.overloads.Add(1)
		}
	case toStatus(err) != nil:
		outcome = "status"
	case keyError(err).GetAbort() == "": // a lock or a conflict; keyError turns other errors into aborts
		outcome = "key_error"
	}
	m.requests.WithLabelValues(method, outcome).Inc()
	m.duration.WithLabelValues(cmp.Or(messageTypes[method], method)).Observe(took.Seconds())
}
