// Package combine puts the reference's code in place of the stages that aren't being tested. Every
// command that builds a student's code uses it, in these steps:
//
//	collect.go    Collect       reads the student's code
//	combine.go    Plan.Combine  decides, name by name, whose declaration is compiled
//	render.go     Plan.Combine  writes the files that result, as an overlay
//	compile.go    Plan.Compile  has them compiled, leaving out later code that is broken
//
// Package grade continues from there: it runs the tests and assigns blame (see its pipeline.go).
//
// The student's files stay where they are, and the reference's are added beside them. If both
// declare a name:
//
//	the name is                  what is compiled
//	an exercise                  the reference's declaration
//	provided                     the student's; a struct has the fields of both
//	a helper                     both, because the reference's always has a reserved name
//	an import                    both, and the reference's gets another name
//	predeclared, such as min     both, and the student's gets another name
//
// Invariants:
//
//  1. Every declaration of the student's that compiles stays, except for the exercises of the
//     supplied stages. What the code uses plays no part in that.
//  2. Code is left out only after a failure that points at it, and never from the files of a stage
//     that isn't supplied. Program.LeftOut lists it.
//  3. The student's code keeps its file names and line numbers.
//  4. If the student hasn't touched a supplied stage, the result is the same for all students,
//     so they share their entries in the build cache.
//
// A plan can also reset a stage, which takes the student's work out of the stage's files as far as
// possible. That is what make solution does, and how the grader finds the stage at fault. Only a
// reset and the fingerprint for make status ask what the code uses (needed.go).
package combine
