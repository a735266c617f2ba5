// Package given generates a stage's provided code page: the declarations a student needs, with doc
// comments but without bodies. It saves reading whole files, which are mostly about other stages.
// The page has a section for each function the student writes.
//
// The reference determines which declarations are on a page, and the starter supplies their text:
//
//	the reference's solution ── uses ────┐
//	                                     ├──► names ── looked up in the starter ──► Page ──► Markdown
//	the stage's contracts ───── link to ─┘
//
// Invariants:
//
//  1. All text comes from the starter for the whole course. A page therefore never shows a helper
//     or field that exists only in a solution, even an earlier stage's, because the student's
//     solution may differ.
//  2. A type is shown in full on the first page that includes it, because a subset would reveal the
//     design. A struct comes with the types it embeds, and a type with its constants. There are two
//     exceptions. Private fields are omitted if the stage has no code to write in their package. A
//     type with many fields or constants shows only those the stage needs.
//  3. A type shows the methods the stage needs. If the stage needs one and there are only a few,
//     the type's first page shows the others too, so that the student has to choose.
//  4. The page says whether an error type is used as a pointer.
//  5. A page quotes those of a package's numbered rules that the contracts or the handout cite.
//  6. A later page omits those of a type's fields and constants that an earlier page has shown and
//     that the current stage doesn't need. A note in their place names the earlier page. If the
//     stage uses only members of such a type, the type's comment is cut to its first sentence.
//  7. Any other group of constants or variables shows only the names the stage needs.
//  8. Every given name that the solution uses or a contract links to is on the page, with its full
//     comment. [Code.ReliedOn] returns these names, regardless of what the pages omit.
//  9. A declaration appears once per page, in the section for the first function that needs it, so
//     a type also shows the fields for later sections. A function that needs nothing new shares the
//     previous section.
//  10. A section is sorted by package and name, never by the order of calls in the solution.
//
// Example:
//
//	code, err := given.Load(reference, course.Stages())
//	page, err := code.Page(stage)
//	fmt.Print(page.Markdown(nil))
//
// A page omits the contracts themselves, which are in the files the student edits, and other
// modules, such as the standard library and badger. It does include the contract of a function that
// the student must call before the tasks reach its file.
package given
