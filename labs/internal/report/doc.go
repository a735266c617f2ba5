// Package report presents the results of graded tests to people and to programs.
//
//	input           written by        output
//	grade.Event     Progress          results in course order
//	grade.Report    Summary, Board    functions that are still stubs, points per stage
//	grade.Report    JSON              see schema/report.schema.json
//	grade.Report    JUnit             XML for CI systems
//	grade.Report    Gradescope        results.json; see schema/gradescope.schema.json
//	grade.Report    Last              .labs/results.json: the last result of each test
//
// Invariants:
//
//  1. All formats report the same points.
//  2. An instructor's hidden tests do not appear in Last or in what Gradescope shows to students.
//  3. Without a terminal, or with NO_COLOR set, the output has no control characters.
//  4. A failure shows its reason first, then the command that reruns the test. The complete output
//     is saved in a file.
//  5. A stage with failures takes up at most ScreenLines: one failure is shown in full, and a few
//     others by name.
//  6. A run's first failure is printed last. On a terminal, its rule and the expected and actual
//     values are still on the screen when the prompt returns.
//
// Example:
//
//	progress := report.NewProgress(os.Stdout, stages, nil, report.ProgressOptions{})
//	r, err := grade.Run(ctx, grade.Options{Root: ".", Stages: stages, Observe: progress.Observe})
//	progress.Finish(r)
//	progress.Summary(r)
package report
