// Package xref finds the references to the code that the compiler doesn't see.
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
// Check reports the references that lead nowhere; make check runs it. It reports all of them, not
// only the first.
//
// A name of another project, such as RocksDB, looks like one of our names. foreign.txt lists such
// names.
//
// # What it leaves out
//
// An ordinary word outside of backticks, such as "seek", is taken for English.
//
// A name without a qualifier counts as found if any package has it. The exception is a private
// camel-case name in a handout, which must be in the packages of the handout's stage.
package xref
