// Package grade runs the course's graded tests.
//
//	              ┌──────────── table.go ────────────┐
//	pipeline.go ─►│ combination × test → result      │─► score ─► Report
//	  builds and  └──────────────────────────────────┘
//	  runs a cell ◄──────────── nextCells ◄──┘
//
// Each stage has a table of results. A combination says whose code is in a test binary: package
// combine puts the reference in place of the other stages' exercises. After a failure, the grader
// tries combinations without the student's earlier stages (blame.go), and two fallbacks for the
// later ones (fallback.go). A fallback counts only if it scores higher, and a note then says so.
//
// score and nextCells (score.go) make all these decisions, and are sans-I/O. Start reading there.
//
// Each test runs in its own process (see package sandbox), so code that panics, hangs, exits or
// exhausts memory loses points only for the tests that call it. With Options.Cache, a cell whose
// program has been tested before is filled without a build or a run (cache.go).
//
// Invariants:
//
//  1. A test passes only if its function returned, nothing failed, nothing was skipped, and its
//     process exited with status 0. The guard proves that the function returned. It is a TestMain
//     that the grader compiles into the test binary (guard.go), and it prints secret words as its
//     proof. The code under test can't fake the proof by printing text, calling os.Exit(0) or
//     changing os.Args. Code with a forbidden import is not built (imports.go).
//  2. All stages are compiled before the first test runs. If a test binary changes afterwards, its
//     stage earns nothing. Only the search for the cause of a failure, and a gap in the cache,
//     compile anything later. Only initializers run earlier, to find later code that fails at
//     startup.
//  3. When Run returns, all the processes it started have exited and their files have been removed.
//  4. Results are in course order. Only the tests in Stage.Tests earn points.
//  5. Run does not write to the tree, except for traces of failed runs.
//  6. If a stage's test binary hangs twice before any of its tests has begun, the stage's remaining
//     tests are not run.
//  7. A machine fault doesn't produce a grade: if there is no compiler, or disk space or file
//     descriptors run out, Run returns an error that says what to do. If the code under test may be
//     the cause, Run grades the test as usual.
//  8. A busy machine doesn't make tests fail. A test that fails on the real clock after a long wait
//     for a CPU or the disk is retried once. So is a starved test, one that has waited for many
//     times its limit. If it is starved again, invariant 7 applies. A test that is killed by a
//     signal the grader didn't send is also retried once.
//  9. One mistake costs points in one stage. A test that fails only because of a mistake in an
//     earlier stage earns its points, and its result names that stage (blame.go). If there are no
//     failures, nothing is built or run twice.
//  10. An optimization's budgets earn points only if its other tests do.
//  11. A check that can't be performed fails: code that can't be read or parsed is not built.
//
// Example:
//
//	stages, _ := course.Select("1a")
//	report, err := grade.Run(ctx, grade.Options{Root: ".", Stages: stages})
//	fmt.Println(report.Points(), "of", report.MaxPoints())
//
// Run grades a tree as is. Package handin makes that tree from a student's implementation, so that
// edits to tests and build files have no effect, and LoadPack adds hidden tests.
//
// The code under test runs in the same process as the tests. Malicious code can find the guard's
// words in memory, change the tests' variables, and use the network. Options.Untrusted isolates
// that code from files and other processes if the system supports it.
// doc/reference/grading.md describes the remaining risks for instructors.
package grade
