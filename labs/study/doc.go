// Package study measures what each optimization gains and costs, how the optimizations add up, and
// when one stops paying off.
//
//	an experiment: off and on ──┐              ┌─► virtual: kv/sim with a cost model ─┐
//	a sweep of one parameter ───┼─► variants ──┤                                      ├─► medians ──► report
//	the ladder, scale-out, … ───┘              └─► real: three processes of tinykv ───┘
//
// A report has tables and pictures, and is written as text, JSON, CSV, SVG or HTML. A report on
// real processes also has the simulator's prediction.
//
// The command "labs study" builds and runs the program in the subdirectory virtual or real. The
// command can't import this package: this package imports the student's code, and labs must run
// even when that code doesn't compile.
//
// # Invariants
//
//  1. Results in virtual time are equal on every machine.
//  2. Each experiment predicts which metrics get better and which get worse. A test checks the
//     prediction.
//  3. The tables and charts in doc/optimizations are the results of the current code. A test checks
//     them; make pictures writes them.
//  4. A figure counts as better or worse only if all pairs of runs agree.
//  5. The two drawings of an experiment differ.
//  6. Each table and each picture says whether it is simulated or real.
//  7. An experiment runs only if its switch reaches the cluster, so off and on are never the same.
package study
