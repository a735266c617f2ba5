// Package load describes when clients send requests, and what they observe. The simulator, the
// study of real processes and the benchmarks share this description.
//
//	closed loop   pause ─► request ─► response ─► pause ─► …    a slow cluster slows its clients
//	open loop     due ─► (wait for a free client) ─► request    requests keep arriving regardless
//
// [Pattern.Run] generates the load in real time. Package kv/sim does so in virtual time.
// doc/optimizations/latency.md explains when to use which loop.
//
// # Invariants
//
//  1. In an open loop, latency counts from when a request was due, not from when it was sent.
//  2. An open loop has a sample for every arrival, answered or not.
//  3. The same pattern and seed give the same arrivals on every machine.
package load
