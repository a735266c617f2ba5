// Package bench compares package raft with go.etcd.io/raft/v3. It is a separate module so that
// package raft and its tests don't import anything from etcd.
//
//	cd raft/bench && go test -bench . -count 5
//
// The same loop drives both libraries: three nodes in one goroutine, with in-memory storage. The
// results include the cost of the library and its storage on all three nodes.
//
// # What is compared
//
//	one             one proposal at a time until it is applied; all proposals share a payload
//	one-allocated   the same, but each proposal allocates its payload, as in a server
//	64-calls        64 proposals before the first Ready
//	batch-of-64     the same, but etcd gets one message with 64 entries, its fastest path
//	ReadIndex       1 and 64 concurrent reads
//
// # The minimal cost
//
// Neither library copies payloads, so their size matters only to the allocator. BenchmarkFloor
// allocates a payload and stores an entry for it in three slices, without running any protocol. At
// 4 KiB, that alone takes longer (0.75 us) than package raft needs to fully process a 16 B entry on
// three nodes (0.72 us). Both libraries pay that cost, so package raft's advantage is smaller in
// one-allocated/4096B. Per entry, across all three nodes, package raft itself allocates
//
//	144 B   for the entry in three unstable logs,
//	144 B   for the entry in three storages, and
//	450 B   for the messages, which belong to the caller and can't be reused.
package bench
