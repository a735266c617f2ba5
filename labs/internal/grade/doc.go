// Package grade runs the graded tests of the course.
//
//	stages -- build --> one test binary per stage -- run --> one process per test -- evaluate --> TestResult --> Report
//
// Each test runs in a process of its own with limits on time, memory and output. So code that
// panics, hangs, exits or exhausts memory costs the points of the tests that call it, and no
// others.
//
// Invariants:
//
//  1. A test passes only if its function returned, nothing failed, nothing was skipped, and its
//     process ended with status 0. The guard proves that the function returned. The guard is a
//     TestMain that the grader compiles into the test binary (guard.go), and its proof consists of
//     secret words that it prints. The code under test can't fake the proof by printing text,
//     calling os.Exit(0) or changing os.Args. Code with a forbidden import is not built
//     (imports.go).
//  2. All stages are compiled before the first test runs. If a test binary changes afterwards, its
//     stage earns nothing. Only the search for the stage at fault compiles later.
//  3. When Run returns, all processes that it started have ended, and their files are removed. On
//     Linux this includes processes that left their process group. If the grader is killed, its
//     tests end too.
//  4. Results are in the order of the course. Only the tests in Stage.Tests earn points.
//  5. Run does not write to the tree, except for traces of failed runs.
//  6. If a stage's test binary hangs before its first test begins, its other tests are not run.
//  7. A fault of the machine is not a grade: without a compiler, disk space or file descriptors,
//     Run returns an error that says what to do. If the code under test may be the cause, Run
//     grades the test as usual.
//  8. The time limits don't count the time that a test waits for a CPU or the disk. So a busy
//     machine fails no test, and a hang is detected as quickly as on an idle machine. Linux has the
//     figures in /proc. Other systems run ps (ps.go); if they can't, all time counts. A test that
//     fails on the real clock after a long wait runs once more. So does a test that is starved: it
//     has waited for many times its limit. If it is starved again, invariant 7 applies.
//  9. One mistake costs points in one stage. A test that fails only because of a mistake in an
//     earlier stage earns its points, and its result names that stage (blame.go). A run without
//     failures builds and runs nothing twice.
//  10. The budgets of an optimization earn points only if its other tests do.
//  11. A check that can't do its work refuses: code that can't be read or parsed is not built.
//
// Example:
//
//	stages, _ := course.Select("1a")
//	report, err := grade.Run(ctx, grade.Options{Root: ".", Stages: stages})
//	fmt.Println(report.Points(), "of", report.MaxPoints())
//
// Run grades a tree as it is. For an instructor, Pristine copies only a student's implementation
// into a clone of the course, so that edited tests and build files have no effect, and LoadPack
// adds hidden tests. Unused tells a student which changes Pristine would leave out.
//
// The code under test runs in the process that tests it. Malicious code can find the guard's words
// in memory, change the tests' variables, and use the network. Options.Untrusted keeps that code
// away from files and other processes, if the system supports it (confine_linux.go).
// doc/reference/grading.md tells instructors which risks remain.
package grade
