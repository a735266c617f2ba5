// Package simkit provides what all simulators share: seeds, virtual time, traces, shrinking and
// failure reports. It doesn't import any database code. Each simulator supplies its own events,
// decisions and invariants, and describes itself as a [Simulator].
//
//	Simulator.RunSeeds ──► Run(seed) ──► Outcome ──► a counterexample, and a trace
//	                                                                           │
//	a shorter trace, and a page ◄── Shrink ◄── Replay ◄── make replay FILE=… ◄─┘
//
// The simulators are raft/rafttest, kv/sim and kv/sim/txntest. The random cases in the graded tests
// also use [Seeds] and [Shrinker].
//
// A decision is a choice that a simulator makes during a run, such as a crash or a client call. A
// trace lists a run's decisions so that the run can be replayed. Shrinking removes decisions that
// aren't needed for the failure. A counterexample is the short list of events that explains a
// failure, and a page is an HTML diagram of the run.
//
// # Flags
//
// A test binary that imports this package has these flags:
//
//	-seed N           run this seed only; with -v, print its event log even if it passes
//	-seeds N          run N seeds instead of the test's default, and report progress
//	-seed A -seeds N  run the seeds A, A+1, ... A+N-1
//	-replay FILE      replay a trace as far as it still applies; shrink and draw it if it fails
//
// # Invariants
//
//  1. The same seed produces the same run. To check this, RunSeeds repeats a failed run and
//     compares the hashes of the two runs' events.
//  2. All simulators use the same trace format (trace.go). Only the words in a decision differ.
//  3. A shrunk run breaks the same invariant as the original run.
//  4. A failure report fits on one screen. The rest is in the trace.
//
// # Reading order
//
// simulator.go, trace.go, shrink.go, report.go. The counterexample (story.go) and the page
// (timeline.go) are built from the text of the event log, whose notation is described in
// event_log.go.
package simkit
