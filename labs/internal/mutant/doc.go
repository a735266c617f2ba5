// Package mutant tests the graded tests: they must fail for wrong programs (mutants) and pass for
// correct programs of another design (variants). Both are made by editing the reference, which is
// the course's own solution. The technique is called mutation testing.
//
//	labs/mutants/1a.toml    edits of the reference --> overlay --> tests of 1a --> killed or survived
//	labs/variants/1a.toml   edits of the reference --> overlay --> tests of 1a --> accepted or rejected
//
// A mutant is a mistake that students make. A test that fails for a mutant kills it. A mutant that
// survives shows that a test is missing. A variant that is rejected shows a test that demands more
// than the contract. The TOML files are called the corpus, and each mutant or variant is an entry:
//
//	[[mutant]]
//	name = "batch_in_pieces"
//	bug = "each operation is committed in its own transaction"
//	consequence = "a reader or a crash sees half a batch"
//	survives = "why no test can kill it"     # optional
//	arbitrary = true                         # optional: no person makes this mistake; see Huntable
//	variant = "sorted_batch"                 # optional: the edits change this variant
//	  [[mutant.edit]]
//	  file = "kv/engine/badger/commit.go"
//	  old = '''text that occurs exactly once in the file'''
//	  new = '''its replacement'''            # with whole = true in place of old: the whole file
//
// A test can kill a mistake in the reference's design and miss it in another. So where students
// choose the whole design, the same mistakes are planted in variants too.
//
// Run builds one program that contains the changed functions of all entries, and selects one by an
// environment variable (mutant schemata). Entries that change more than functions are built on
// their own.
//
// WrappedErrors generates a variant.
//
// Huntable selects the mutants that the command "labs hunt" can give to a student to debug.
//
// The files of labs/bugs have the same form, with [[bug]]. Each entry undoes the fix of a real bug,
// and names a test that must find the bug again by generating random faults. See Bug.
//
// Invariants:
//
//  1. The reference is not modified: edits are applied through an overlay.
//  2. A mutant is killed if a test fails that passes on the reference. An edit that does not fit or
//     does not compile is an error of the corpus, not a kill.
//  3. Only the tests of its own stage run against an entry.
//  4. A busy machine kills no mutant. See invariant 8 of package grade.
//
// Example:
//
//	corpus, err := mutant.Load(root, mutant.Mutants, stage)
//	results, err := mutant.Run(ctx, mutant.Options{Root: root, Stage: stage, Entries: corpus})
//	fmt.Println(mutant.Score(results))
//
// With Options.All, all tests run against each mutant, and UnusedTests returns the tests that kill
// no mutant.
package mutant
