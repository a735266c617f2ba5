// Package flaky finds tests that fail sometimes: it runs the tests of packages many times on a busy machine.
//
//	go list --> build --> one test binary per package --> round 1, 2, ... of all packages --> Record
//
// Invariants:
//
//  1. Tests run as under go test: in the directory of their package, and by default one package per processor at a time.
//  2. The records are stored after each run of a package. An interrupted run does not count.
//  3. A record applies to one test binary: if the code of a package or of its imports changes, its count begins again.
//
// Example:
//
//	records, err := flaky.Run(ctx, flaky.Options{Root: ".", Patterns: []string{"./..."}, Runs: 20, Loops: 4})
package flaky
