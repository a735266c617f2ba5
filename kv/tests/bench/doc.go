// Package bench measures the cost of each layer of a store by adding one layer at a time.
//
//	Engine   kv/engine/pebble or badger alone: one synced write, or one get, per operation
//	Unary    kv/client ── one gRPC call per operation ──► tinykv serve
//	Batched  kv/client ── batched RPCs ─────────────────► tinykv serve
//
// BenchmarkPut and BenchmarkGet run each layer with 1, 16 and 100 closed-loop clients: a client
// waits for a response before sending its next request. Keys are 16 bytes and values are 256. The
// server runs in a separate process, on pebble or badger, and syncs its disk before every
// acknowledgement. Clients share four connections, the default in TiKV's client.
//
//	cd kv/tests/bench && go test -bench .
//	cd kv/tests/bench && go test -bench 'Put/pebble/.*/100' -benchtime 5s
//
// BenchmarkCluster compares three replicas with three etcd members (go.etcd.io/etcd/server/v3, one
// process each). It measures puts and linearizable gets on each system in turn. Both sync every
// disk before acknowledging a put. The -rounds flag sets how many times the measurements are run,
// and the benchmark ends with a table of the medians.
//
//	cd kv/tests/bench && go test -bench Cluster -rounds 5
//	cd kv/tests/bench && go test -bench 'Cluster/./(etcd|lease)/.*/put/100' -rounds 5
//
// BenchmarkLatency offers both systems a fixed load, also while their leader is killed.
//
//	cd kv/tests/bench && go test -bench Latency -benchtime 1x -rounds 3
//
// BenchmarkTransactions compares the three commit modes with etcd's Txn. A "write" sets its keys,
// and an "update" reads them first. Four keys span two regions, so they can't commit in one phase.
// BenchmarkScan reads a million keys in one transaction.
//
//	cd kv/tests/bench && go test -bench Transactions -rounds 3
//	cd kv/tests/bench && go test -bench Scan -benchtime 3x
//
// BenchmarkBank and BenchmarkCounter run under contention. BenchmarkEndurance runs mixed workloads
// for ten minutes and compares the last minute with the first.
//
//	cd kv/tests/bench && go test -bench 'Bank|Counter' -rounds 3
//	cd kv/tests/bench && go test -bench Endurance
//
// BenchmarkPutRegions spreads puts and gets across up to 10,000 regions.
// BenchmarkRestartAfterWrites restarts 1,000 regions after large writes. BenchmarkIdleRegions
// subjects up to 30,000 lightly loaded regions to evictions, lost stores and restarts.
//
//	cd kv/tests/bench && go test -bench 'PutRegions/./././100' -benchtime 3s -rounds 3
//	cd kv/tests/bench && go test -bench RestartAfterWrites
//	cd kv/tests/bench && go test -bench IdleRegions -regions 10000
//
// BenchmarkScaleOut grows a cluster from three to nine stores under load and reports how evenly
// they share the work. Regions are split based on load.
//
//	make bench NAME=scale-out
//
// # What the columns say
//
//	ops/s           operations per second, across all clients
//	p50-µs, p99-µs  median and 99th percentile latency
//	servers-cpu-µs  CPU time of all three stores or etcd members per operation
//	server-cpu-µs   CPU time of the server per operation
//	client-cpu-µs   CPU time of this process per operation: the load generator and the client; for Engine
//	                also the engine, and with three stores also their scheduler
//	syncs           pebble's syncs per operation: below 1 means that several puts shared one
//
// Timings vary from machine to machine, and here the clients and the server share the same CPUs.
// Compare columns within a run, not runs from different days. etcd is measured in the same run.
package bench
