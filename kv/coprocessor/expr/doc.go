// Package expr evaluates TiDB's expressions on rows.
//
// An expression arrives as a tree in which TiDB has resolved all types: `price < 10` is the
// signature LTDecimal applied to a column and a decimal constant. A signature is a function with
// specific argument types. Compile turns each node of the tree into a closure, once per request.
//
//	tipb.Expr ──► Env.Compile ──► Expr.Eval(row) ──► a datum, or an *Error; warnings gather in the Env
//	                   │
//	             signatures.go ──► Blacklist ──► TiDB evaluates all other functions itself
//
// Start with signatures.go, the table of what we evaluate, then read expr.go.
//
// # Invariants
//
//  1. Results match what TiDB would compute, including NULL, overflow, warnings and time zones.
//     Where TiDB differs from MySQL, we follow TiDB, because it must not matter where an expression
//     runs.
//  2. Any function that is not in the table is on the blacklist and produces an error that names
//     it.
//  3. No tree or row makes this package panic.
//
// # What it leaves out
//
// It has no string, date, JSON or vector functions, and only a few casts. It doesn't divide
// decimals either: TiDB rounds each region's partial SUM(a/b), so the result would depend on the
// region boundaries.
package expr
