// Package xref finds references to the code that the compiler doesn't see.
//
// There are three kinds:
//
//   - Mutants, variants and known bugs (package mutant) are stored as edits that quote the code.
//     The edits are applied and the result is type-checked (programs.go).
//   - The course table names the functions that become stubs and holds the slow code that project 5
//     starts with. Each stage's starter (package starter) is generated and type-checked.
//   - Pages, comments, failure messages, mutant descriptions and the Makefile mention identifiers
//     and files. These names are looked up in the tree (names.go).
//
// Check reports broken references; make check runs it. It reports all of them, not just the first.
//
// A name from another project, such as RocksDB, looks like one of ours. foreign.txt lists such
// names.
//
// # What it leaves out
//
// An ordinary word outside backticks, such as "seek", is assumed to be English.
//
// An unqualified name counts as found if any package has it. The exception is an unexported
// camel-case name in a handout, which must appear in the packages for that handout's stage.
package xref
