// Package course is the table of the course: its stages, the functions that students implement, and
// the points of the tests.
//
// The rest of labs reads this table. The product's code contains no markers for the course. A stage
// is added once it is complete: functions, handout, tests, mutants and variants.
//
// Invariants, see Check:
//
//  1. Stage ids are unique and in the order in which a student takes the stages.
//  2. A file belongs to one stage at most.
//  3. Each test has at least one point, and its name is unique in its stage.
//  4. In an optimization stage, the student makes slow functions faster. There each function has a
//     slow version, and the tests that measure a cost (budgets) are worth half of the points.
//
// Example:
//
//	stages, err := course.Select("1")      // 1a, 1b: all of project 1
//	for _, s := range stages {
//		fmt.Println(s.ID, s.Title, s.Points())
//	}
//
// Package proof compares the table with the files.
package course
