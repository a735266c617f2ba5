// Package editor makes the test button of an editor work in a workspace.
//
// An editor runs go test, which builds the stubs of all stages that the learner has not written. A
// test program that imports this package builds itself again with the reference's code for those
// stages, and runs that program instead. Package explain imports it for the graded tests. For the
// learner's own tests, a workspace has a file editor_test.go in each package with exercises.
//
// The package has no effect under the grader, which sets LABS_GRADE_PROCESS in its processes. It
// has no effect under make unit either, whose build leaves rebuild.go out.
package editor
