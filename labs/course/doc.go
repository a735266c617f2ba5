// Package course holds the course table: the stages, the functions that students implement, and the
// points for each test.
//
// The rest of labs reads this table. The product code contains no course markers. A stage is added
// once it is complete, with functions, handout, tests, mutants and variants.
//
// Invariants (see Check):
//
//  1. Stage ids are unique and sorted in the order a student takes the stages.
//  2. A file belongs to at most one stage.
//  3. Each test is worth at least one point, and its name is unique within its stage.
//  4. In an optimization stage, the student speeds up slow functions. Each of its functions has a
//     slow version, and the tests that measure a cost (budgets) are worth half the points.
//
// Example:
//
//	stages, err := course.Select("1")      // 1a, 1b: all of project 1
//	for _, s := range stages {
//		fmt.Println(s.ID, s.Title, s.Points())
//	}
//
// Package proof checks the table against the files.
package course
