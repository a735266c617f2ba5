// Package httpapi implements a scheduler's HTTP endpoints: the part of PD's API that pd-ctl uses
// most, plus metrics and profiles.
//
//	/pd/api/v1/members, leader, ping            members.go      every scheduler responds
//	/pd/api/v1/health, /healthz                 health.go       every scheduler responds
//	/pd/api/v1/problems                         health.go       ┐
//	/pd/api/v1/stores, store                    stores.go       │
//	/pd/api/v1/regions, region, hotspot         regions.go      │
//	/pd/api/v1/operators                        operators.go    │ the leader responds, and the others redirect to it
//	/pd/api/v1/schedulers, scheduler-config     schedulers.go   │
//	/pd/api/v1/config, cluster                  config.go       ┘
//	/pd/api/v1/status, stats, admin, and more   tidb.go         what TiDB and its tools use
//	/metrics                                    metrics.go      every scheduler responds, the leader also about the
//	                                                            cluster
//	/debug/pprof/                               handler.go      every scheduler responds
//
// This package only translates: package server holds the state, and packages cluster and balance
// make the decisions. Paths and JSON fields use PD's names. Fields that TinyKV has no value for are
// omitted. doc/operations/pd-api.md lists the requests.
//
// # Invariants
//
//  1. A request that fails with status 400 or 404 has no effect, and the response is one line
//     saying what to do.
//  2. Responses are written after the leader's state is unlocked, so a slow client can't delay
//     heartbeats.
//
// # Example
//
//	err := listener.NewHTTPServer(httpapi.New(s, tls.Transport()), log).Serve(lis)
package httpapi
