// Package xref finds the references to the code that the compiler doesn't see, and keeps them
// right.
//
// There are three kinds of such references:
//
//   - Mutants, variants and known bugs (package mutant) are stored as edits that quote the code.
//     The edits are applied, and the result is type-checked (programs.go).
//   - The course's table names the functions that become stubs, and has the slow code that project
//     5 begins with. The starter of each stage (package starter) is made and type-checked.
//   - Pages, comments, failure messages, the descriptions of mutants and the Makefile name
//     identifiers and files. These names are looked up in the tree (names.go).
//
// Check reports the references that lead nowhere; make check runs it. Rename renames a function in
// the Go files and in all those references.
//
// A name of another project, such as RocksDB, looks like one of our names. foreign.txt lists such
// names.
//
// # Invariants
//
//  1. Check reports every broken reference, not only the first one.
//  2. Rename changes an identifier of a Go file only if the type checker says that it names the
//     function. It returns no changes with which a Go file fails to compile.
//  3. Rename lists the references that it can't decide, and leaves them as they are.
//
// # What it leaves out
//
// An ordinary word outside of backticks, such as "seek", is taken for English.
//
// A name without a qualifier counts as found if any package has it. The exception is a private
// camel-case name in a handout, which must be in the packages of the handout's stage.
//
// Rename doesn't follow the symbolic link by which two modules of kv/tests import
// internal/sys/launcher.
package xref
