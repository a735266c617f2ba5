// Package starter makes the code that a student begins with, from the reference. The reference is
// the tree with all solutions. An entry point is a function that the student must write, and a
// helper is a declaration that only the reference's solution needs.
//
// The starter has stubs in place of the entry points, and no helpers. A student who wants a hint
// can add the outline, which has the helpers, with stubs in place of their bodies:
//
//	reference                         starter                           outline
//	// Get returns ...                // Get returns ...                // Get returns ...
//	func Get(...) { 12 lines }   -->  func Get(...) { panic(...) }  -->  (as the student has written it)
//	// seek finds ...                                                   // seek finds ...
//	func seek(...) { 9 lines }   -->  (absent: only Get calls it)   -->  func seek(...) { panic(...) }
//	type cursor struct { ... }   -->  (absent: only seek uses it)   -->  type cursor struct { ... }
//
// The table in package course names the entry points. Everything else is computed; the reference
// contains no markers. In an optimization, which is a stage about speed, a stub doesn't panic. It
// has a correct but slow body, which also comes from the table. A guided stub begins with a
// comment that has the steps of its solution: see [Guided].
//
// Invariants:
//
//  1. A stub keeps the signature and the doc comment, which is the contract of the exercise.
//  2. An unexported function, type, constant or variable is a helper if it is in a file of the
//     stage, only the stage's entry points and helpers use it, and no contract names it. So a
//     function that a contract names stays in the starter. A helper type's methods are left out
//     with the type. If only the entry points and helpers use the fields of a struct, the starter
//     has that struct without fields.
//  3. A use in a test file doesn't count for invariant 2. A test file that needs a helper is left
//     out of the starter.
//  4. The stubs of a stage do not depend on other stages. Since a file belongs to one stage, the
//     files of any stages can come from the starter or from the reference, and compile together.
//     A student's files may depend on each other, and [Replace] allows for that.
package starter
