// Package mutant tests the graded tests: they must fail for buggy solutions (mutants) and pass for
// correct solutions with a different design (variants). Both are made by editing the reference, the
// course's own solution. This technique is called mutation testing.
//
//	labs/mutants/1a.toml    edits of the reference --> overlay --> tests of 1a --> killed or survived
//	labs/variants/1a.toml   edits of the reference --> overlay --> tests of 1a --> accepted or rejected
//
// A mutant is a mistake a student may make. A test kills a mutant by failing on it. A surviving
// mutant shows that a test is missing. A rejected variant shows that a test demands more than the
// contract does. The TOML files are called the corpus, and each mutant or variant is an entry:
//
//	[[mutant]]
//	name = "batch_in_pieces"
//	bug = "each operation is committed in its own transaction"
//	consequence = "a reader or a crash sees half a batch"
//	survives = "why no test can kill it"     # optional
//	arbitrary = true                         # optional: nobody makes this mistake; see Huntable
//	variant = "sorted_batch"                 # optional: the edits change this variant
//	cites = { TestEncodeKey = "INV-1a.3" }   # optional: the rule in a test's failure; "" for none
//	  [[mutant.edit]]
//	  file = "kv/engine/badger/commit.go"
//	  old = '''text that occurs exactly once in the file'''
//	  new = '''its replacement'''            # with whole = true in place of old: the whole file
//
// A test may catch a mistake in the reference's design but miss it in another, so where students
// choose the whole design, the same mistakes are also planted in variants.
//
// Run builds a single program containing the changed functions from all entries and selects an
// entry with an environment variable (mutant schemata). Entries that change more than functions are
// built separately.
//
// WrappedErrors generates a variant.
//
// Huntable selects the mutants that the "labs hunt" command can give a student to debug.
//
// The files in labs/bugs have the same format but use [[bug]]. Each entry reverts the fix for a
// real bug and names a test that must find the bug again by generating random faults. See Bug.
//
// Invariants:
//
//  1. The reference is not modified: edits are applied through an overlay.
//  2. A mutant is killed if it fails a test that the reference passes. An edit that doesn't apply
//     or doesn't compile is an error in the corpus, not a kill.
//  3. An entry is run only against its own stage's tests.
//  4. A busy machine never causes a kill. See invariant 8 in package grade.
//
// Example:
//
//	corpus, err := mutant.Load(root, mutant.Mutants, stage)
//	results, err := mutant.Run(ctx, mutant.Options{Root: root, Stage: stage, Entries: corpus})
//	fmt.Println(mutant.Score(results))
//
// With Options.All, every test runs against each mutant, and UnusedTests returns those that don't
// kill any.
package mutant
