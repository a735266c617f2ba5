// Package starter makes the code that a learner begins with: the reference, with stubs in place of
// the entry points of the stages, and without their helpers. The outline adds the helpers as stubs.
//
//	reference                         starter                           outline
//	// Get returns ...                // Get returns ...                // Get returns ...
//	func Get(...) { 12 lines }   -->  func Get(...) { panic(...) }  -->  (as the learner has written it)
//	// seek finds ...                                                   // seek finds ...
//	func seek(...) { 9 lines }   -->  (absent: only Get calls it)   -->  func seek(...) { panic(...) }
//	type cursor struct { ... }   -->  (absent: only seek uses it)   -->  type cursor struct { ... }
//
// The reference is the tree with all solutions. An entry point is a function that the learner must
// write, and a helper is a declaration that only the reference's solution needs.
//
// The course table names the entry points. Everything else is computed; the reference contains no
// markers. For an optimization the table also has the bodies of the stubs, which are correct and
// slow.
//
// Invariants:
//
//  1. A stub keeps the signature and the doc comment, which is the contract of the exercise.
//  2. An unexported function, type, constant or variable is a helper if it is in a file of the
//     stage, only the stage's entry points and helpers use it, and no contract names it. So a
//     contract gives the learner a function by naming it. The methods of a helper type are left out
//     with the type. If only the entry points and helpers use the fields of a struct, the starter
//     has that struct without fields.
//  3. The package's own tests don't keep a helper in the starter. A test file that needs one is
//     left out.
//  4. The stubs of a stage do not depend on other stages. Since a file belongs to one stage, the
//     files of any stages can come from the starter, from the reference or from a learner, and
//     compile together.
package starter
