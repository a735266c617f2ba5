// Package memlimit ends a process whose heap grows without bound, and names the code that filled
// it.
//
// A student's endless loop often appends to a slice. It would take all memory of a laptop within
// seconds. So the programs that run a student's code outside the grader call Enforce:
//
//	func main() {
//		memlimit.Enforce(memlimit.DefaultMiB, nil)
//
// The process watches itself, so the limit works on every system. The last line of its output is:
//
//	out of memory: more than 1024 MiB, most of it from raft/raft.go:210, called from ...
//
// What it leaves out: memory outside Go's heap, such as pebble's cache in a build with cgo. And the
// heap is checked at intervals, so it can exceed the limit for a moment.
package memlimit
