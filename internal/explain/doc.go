// Package explain formats failures in graded tests. The reader isn't familiar with the test, so
// every failure has the same four parts:
//
//	INV-1a.3 is broken: an empty value is a value, and not a missing one.
//	    done:     Write{put default "k" = ""}; s := Snapshot(); s.Get(default, "k")
//	    expected: the value "", and no error
//	    got:      error: engine: key not found
//	    replay:   make project1a RUN=TestGeneratedHistories SEED=7
//
// Invariants:
//
//  1. If a failure prints a rule id, such as INV-1a.3, the stage's handout explains that rule.
//  2. Tests take their seeds from simkit.Seeds, and a failure ends with the command that replays
//     it.
//  3. Keys and values are quoted and short, and nil is distinct from empty.
//  4. The same program fails the same way on every run, so tests iterate over tables with InOrder.
//  5. A failure says that a rule is broken only if the check knows it is. Otherwise it begins with
//     "A step fails in a test of INV-1a.3".
//  6. A failure cites a rule only if the check that failed is about that rule. A wrong rule sends
//     the reader to the wrong code, so a test's setup and a check of a mere detail cite none.
//  7. The steps of a failure are in the order in which they happened.
//
// Generate runs a test on random cases and shrinks a failure to a few steps. One case in twenty is
// large (large.go). Fuzz runs the same test under go test -fuzz.
//
// The package doesn't import any database code, so all stages can use it.
package explain
