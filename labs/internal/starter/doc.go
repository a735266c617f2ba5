// Package starter makes the code that a learner begins with: the reference, with stubs in place of the functions that
// the stages of the course ask for.
//
//	reference                                      starter
//	// Get returns the value of key. ...           // Get returns the value of key. ...
//	func (s *snapshot) Get(...) { 12 lines }  -->  func (s *snapshot) Get(...) { panic("1a: snapshot.Get is not implemented") }
//	func seekExactly(...) { ... }             -->  (removed: only Get calls it)
//	import "bytes"                            -->  (removed: only seekExactly uses it)
//
// The course table names the functions; the reference contains no markers. For an optimization the table also has
// the bodies of the stubs, which are correct and slow.
//
// Invariants:
//
//  1. A stub keeps the signature and the doc comment, which is the contract of the exercise.
//  2. An unexported function is removed if it is in a file of the stage, only the bodies of the stage's functions call
//     it, and no contract names it.
//  3. The stubs of a stage do not depend on other stages. Since a file belongs to one stage, the files of any stages can
//     come from the starter, from the reference or from a learner, and compile together.
package starter
