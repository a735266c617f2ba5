// Package workspace lays out and reads the directory in which a student works: the code of TinyKV
// with stubs in place of the functions to implement, the handouts and the graded tests.
//
// Create makes a workspace from the reference: a clone of TinyKV, which has all solutions. Update
// merges the starter of a later clone into the student's work. A workspace has:
//
//	the starter               the code with stubs (package starter), the handouts, the graded tests
//	Makefile, README.md       in versions for a student
//	AGENTS.md                 asks a coding assistant to be a tutor
//	.vscode, .run             settings for the test button of VS Code and GoLand
//	.labs/workspace.json      the first stage that has stubs, and whether they are guided
//	.labs/reference.tar.gz    the archive, which holds the reference
//	.labs/starter.tar.gz      the starter as it was handed out: the base of the next update
//	.git                      one commit, so that git diff shows the student's work
//
// Invariants:
//
//  1. Create writes only to a directory outside the clone that is empty or does not exist. If it
//     fails, it removes what it wrote.
//  2. Nothing in a workspace names the machine or the clone: it can be copied, pushed and cloned.
//  3. A search of a workspace finds no answer by accident. The solutions, the walkthroughs and the
//     mutants, which quote the solutions, are only in the archive. A build unpacks what it needs
//     into the user's cache directory. The exceptions are asked for: guided stubs, which project 1
//     always has, and the scratch copy of a hunt. The handouts have their hints folded. This is
//     courtesy and not secrecy: the reference is public.
//  4. After Create, everything works without a network.
//  5. The same tree gives the same archive, byte for byte.
//  6. No command replaces code that the student has written, unless it has asked. This holds
//     whatever the student has done to the git history.
//
// Example:
//
//	tree, err := workspace.Find(".")      // a workspace or the reference
//	reference, err := tree.Reference()    // from the archive, or the files that git tracks
//	changes, err := tree.Overlay("2ab")   // what is compiled in place of the student's files when 2ab is tested
//
// A workspace has no tests but the graded ones, and no commands for authors (handed_out.go).
//
// The reference is what git tracks. Without git, it is all source files. Nested modules
// (benchmarks, the interop tests) are left out, except for [overlay.ZstdModule] and the files that
// build TiDB. Only "make sql" downloads TiDB.
package workspace
