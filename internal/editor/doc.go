// Package editor makes the test button of an editor work in a workspace.
//
// An editor runs go test, which builds the stubs of all stages that the student has not written. A
// test program that imports this package builds itself again with the reference solution of those
// stages, and runs the new program instead. Package explain imports this package for the graded
// tests. For the student's own tests, a file editor_test.go imports it: a workspace has one in each
// package with exercises.
//
// The package has no effect under the grader, which sets LABS_GRADE_PROCESS in its processes. It
// has no effect under make unit either, whose build leaves rebuild.go out.
package editor
