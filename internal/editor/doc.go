// Package editor makes an editor's test button work in a workspace.
//
// An editor runs go test, which builds the stubs for all the stages the student hasn't written. A
// test binary that imports this package rebuilds itself with the reference solution for those
// stages and runs the new binary instead. Package explain imports this package for the graded
// tests. For the student's own tests, it is imported by editor_test.go, which a workspace has in
// every package with exercises.
//
// The package has no effect under the grader, which sets LABS_GRADE_PROCESS in its processes. It
// also has no effect under make unit, whose build excludes rebuild.go.
package editor
