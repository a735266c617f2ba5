// Package soak runs the seeded tests of a stage with thousands of seeds. A span is a range of
// consecutive seeds of one test, which one process runs.
//
// What happens next depends on how the process ends:
//
//   - It passes: the span is done.
//   - It fails and names the seed S: the seeds before S are done. Two new spans are queued, one for
//     S alone, and one for the seeds after S.
//   - It fails without naming a seed, as in a crash: each half of the span is queued as a new span.
//
// When a span of a single seed fails, that failure is reported.
//
// Invariants:
//
//  1. Every seed counts once.
//  2. Each failure is reported once, with the seed that causes it, even if the process crashed or
//     hung. The reported output comes from a rerun of this seed alone, if there was time for the
//     rerun and it failed too.
//  3. A test that has failed Options.MaxFailures times, or that calls a stub, gets no more seeds.
//  4. When ctx is cancelled, Run returns the result of the seeds that have been run.
//
// Example:
//
//	result := soak.Run(ctx, soak.Options{Tests: stage.Tests, Seeds: 10_000, RunSpan: runSpan, Failed: keep})
//	fmt.Println(result.Done, "seeds,", result.Failures, "failures")
//
// A test may also require that something happens with at least one of its seeds. soak ignores such
// a requirement, because no single seed violates it.
package soak
