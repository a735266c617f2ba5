// Package study measures what each optimization gains and costs. It runs one workload twice,
// without the optimization and with it.
//
//	                ┌─► virtual: kv/sim with chosen delays ─┐
//	Experiments ────┤                                       ├─► Comparison ──► table, JSON, CSV, SVG
//	                └─► real: three processes of kv serve ──┘
//
// The command "labs study" builds and runs the program in the subdirectory virtual or real. The
// command can't import this package: this package imports the learner's code, and labs must run
// even when that code doesn't compile.
//
// # Invariants
//
//  1. Results in virtual time are equal on every machine.
//  2. Each experiment predicts which metrics get better and which get worse. A test checks the
//     prediction.
//  3. The tables and charts in doc/optimizations are the results of the current code. A test checks
//     them; make pictures writes them.
package study
