// Package explain formats the failures of graded tests. The reader doesn't know the test, so every
// failure has the same four parts:
//
//	INV-1a.3 is broken: an empty value is a value, and not a missing one.
//	    done:     Write{put default "k" = ""}; s := Snapshot(); s.Get(default, "k")
//	    expected: the value "", and no error
//	    got:      error: engine: key not found
//	    replay:   make project1a RUN=TestGeneratedHistories SEED=7
//
// Invariants:
//
//  1. The handout of the stage explains each rule whose id, such as INV-1a.3, a failure prints.
//  2. Tests take their seeds from simkit.Seeds, and a failure ends with the command that replays
//     it.
//  3. Keys and values are quoted and short, and nil differs from empty.
//  4. The same program fails in the same way in each run, so tests walk their tables with InOrder.
//  5. A failure calls a rule broken only if its check knows that. Otherwise it begins with "A step
//     fails in a test of INV-1a.3".
//
// Generate runs a test on random cases, and shrinks a failure to a few steps.
// One case in twenty is large (large.go). Fuzz runs the same test under go test -fuzz.
//
// The package imports nothing of the database, so all stages can use it.
package explain
