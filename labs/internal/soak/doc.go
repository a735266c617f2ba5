// Package soak runs the seeded tests of a stage with thousands of seeds. A span is a range of
// consecutive seeds of one test, which one process runs.
//
//	tests x seeds -- take a span --> one process: -seed=A -seeds=N
//	     ^                              |
//	     |                              +-- passed: the span is done
//	     |                              +-- failed with seed S: the seeds before S are done;
//	     |                              |   S alone and the rest are queued
//	     +------------------------------+-- crashed without naming a seed: both halves are queued, down to a single seed
//
// Invariants:
//
//  1. Every seed counts once.
//  2. Each failure is reported once, with the seed that causes it, even if the process crashed or
//     hung. The reported output comes from a rerun of this seed alone, if there was time for the
//     rerun and it failed too.
//  3. A test that has failed Options.MaxFailures times, or that calls a stub, is given up.
//  4. When ctx is cancelled, Run returns the seeds that have been run.
//
// Example:
//
//	result := soak.Run(ctx, soak.Options{Tests: stage.Tests, Seeds: 10_000, RunSpan: runSpan, Failed: keep})
//	fmt.Println(result.Done, "seeds,", result.Failures, "failures")
//
// A test may also require that something happens with at least one of its seeds. soak ignores such
// a requirement, because no single seed violates it.
package soak
