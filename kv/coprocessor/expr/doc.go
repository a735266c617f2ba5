// Package expr evaluates TiDB's expressions on rows.
//
// An expression arrives as a tree, in which TiDB has resolved all types: `price < 10` is the
// signature LTDecimal with a column and a decimal constant. A signature is a function for arguments
// with specific types. Compile turns each node of the tree into a closure, once for a request.
//
//	tipb.Expr ──► Env.Compile ──► Expr.Eval(row) ──► a datum, or an *Error; warnings gather in the Env
//	                   │
//	             signatures.go ──► Blacklist ──► TiDB evaluates all other functions itself
//
// Begin with signatures.go, the table of what we evaluate, then expr.go.
//
// # Invariants
//
//  1. A result is what TiDB would compute, including NULL, overflow, warnings and time zones. Where
//     TiDB differs from MySQL, we follow TiDB: it must not matter where an expression runs.
//  2. A function that is not in the table is in the blacklist, and gets an error that names it.
//  3. No tree and no row makes this package panic.
//
// # What it leaves out
//
// It has no functions of strings, dates, JSON and vectors, and few casts. It doesn't divide
// decimals either: TiDB rounds each region's partial SUM(a/b), so the result would depend on where
// the regions end.
package expr
