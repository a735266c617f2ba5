// Package given makes the page of a stage's given code: the declarations that a student needs, with
// their doc comments and without bodies. It replaces the reading of whole files, most of which is
// about other stages. The page has a section for each function that the student writes.
//
// The reference decides which declarations a page has, and the starter supplies their text:
//
//	the reference's solution ── uses ────┐
//	                                     ├──► names ── looked up in the starter ──► Page ──► Markdown
//	the stage's contracts ───── link to ─┘
//
// Invariants:
//
//  1. All text comes from the starter of the whole course. So a page has no helper and no field
//     that only a solution has, not even one of an earlier stage: the student's may differ.
//  2. A type is whole on the first page that has it, because a selection would give the design
//     away. A struct brings the types that it embeds, and a type brings its constants. There are
//     two exceptions. Private fields are left out if the stage writes no code in their package. And
//     a type with many fields or constants has only those that the stage needs.
//  3. A type has the methods that the stage needs. If it needs one of only a few, the type's
//     first page has the others too, so that the choice among them is the student's.
//  4. An error type says whether it is used as a pointer.
//  5. A page quotes the numbered rules of a package that the contracts or the handout cite.
//  6. A later page leaves out those fields and constants of a type that an earlier page has shown
//     and that its stage doesn't need. A note in their place names the earlier page. If the stage
//     uses only members of such a type, the type's comment ends after its first sentence.
//  7. Any other group of constants or variables has only the names that the stage needs.
//  8. Each given name that the solution uses or a contract links to is on the page, with its whole
//     comment. [Code.ReliedOn] returns these names, and doesn't depend on what pages leave out.
//  9. A declaration stands once on a page, in the section of the first function that needs it. So a
//     type has the fields for the later sections too. A function that needs nothing new shares the
//     section before it.
//  10. A section is sorted by package and name, and never in the order of the solution's calls.
//
// Example:
//
//	code, err := given.Load(reference, course.Stages())
//	page, err := code.Page(stage)
//	fmt.Print(page.Markdown(nil))
//
// What it leaves out: the contracts themselves, which stand in the files that the student edits,
// and other modules, such as the standard library and badger. A page does have the contract of a
// function that the student must call before the tasks reach its file.
package given
