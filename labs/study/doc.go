// Package study measures the gains and costs of each optimization, how the optimizations add up,
// and when one stops paying off.
//
//	an experiment: off and on ──┐              ┌─► virtual: kv/sim with a cost model ─┐
//	a sweep of one parameter ───┼─► variants ──┤                                      ├─► medians ──► report
//	the ladder, scale-out, … ───┘              └─► real: three processes of tinykv ───┘
//
// A report contains tables and pictures and is written as text, JSON, CSV, SVG or HTML. A report on
// real processes also includes the simulator's prediction.
//
// The "labs study" command builds and runs the program in the virtual or real subdirectory. It
// can't import this package, which imports the student's code, because labs must run even when that
// code doesn't compile.
//
// # Invariants
//
//  1. Results in virtual time are identical on every machine.
//  2. Each experiment predicts which metrics get better and which get worse. A test checks the
//     prediction.
//  3. The tables and charts in doc/optimizations match the current code's results. A test checks
//     them; make pictures writes them.
//  4. A figure counts as better or worse only if all pairs of runs agree.
//  5. An experiment's two drawings differ.
//  6. Every table and picture says whether it is simulated or real.
//  7. An experiment runs only if its switch reaches the cluster, so off and on are never the same.
//  8. Each flag changes the run or is refused.
//  9. A run with a fault or loss is an open loop, unless the user asks for clients.
package study
