// Package memlimit terminates a process whose heap grows without bound and identifies the code that
// filled it.
//
// An infinite loop in a student's code often appends to a slice, which would use up a laptop's
// memory within seconds. Programs that run student code outside the grader therefore call Enforce:
//
//	func main() {
//		memlimit.Enforce(memlimit.DefaultMiB, nil)
//
// The process monitors itself, so the limit works on every system. Its last line of output is:
//
//	out of memory: more than 1024 MiB, most of it from raft/raft.go:210, called from ...
//
// What it leaves out: memory outside the Go heap, such as pebble's cache in a cgo build. Also, the
// heap is checked periodically, so it can briefly exceed the limit.
package memlimit
