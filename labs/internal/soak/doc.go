// Package soak runs a stage's seeded tests with thousands of seeds. A span is a range of
// consecutive seeds for one test, run by a single process.
//
// What happens next depends on how the process exits:
//
//   - It passes: the span is done.
//   - It fails and names a seed S: the seeds before S are done. Two new spans are queued, one for S
//     alone and one for the seeds after S.
//   - It fails without naming a seed, as in a crash: each half of the span is queued as a new span.
//
// When a single-seed span fails, that failure is reported.
//
// Invariants:
//
//  1. Every seed is counted once.
//  2. Each failure is reported once, with the seed that causes it, even if the process crashed or
//     hung. The reported output comes from rerunning that seed alone, provided there was time for
//     the rerun and it also failed.
//  3. A test that has failed Options.MaxFailures times, or that calls a stub, gets no more seeds.
//  4. When ctx is cancelled, Run returns the result for the seeds run so far.
//
// Example:
//
//	result := soak.Run(ctx, soak.Options{Tests: stage.Tests, Seeds: 10_000, RunSpan: runSpan, Failed: keep})
//	fmt.Println(result.Done, "seeds,", result.Failures, "failures")
//
// A test may also require that something happen for at least one of its seeds. soak ignores such a
// requirement because no single seed violates it.
package soak
