// Package table reads the keys and values that TiDB uses to store its tables.
//
//	row           t │ table │ _r │ handle                      →  the other columns
//	index entry   t │ table │ _i │ index │ columns │ handle    →  "0"
//	unique entry  t │ table │ _i │ index │ columns             →  handle
//
// The handle identifies a row. It is either an integer or a "common handle", which consists of the
// encoded columns of a primary key that is not a single integer.
//
// Keys are encoded to sort in the same order as the values they contain. A range of values is
// therefore a range of keys, and a region is part of a table or index. Each partition of a table
// has its own table id.
//
// Start with datum.go, then read row.go and index.go. Each has a diagram of its format.
// collation.go defines how strings are ordered. The formats follow TiDB 8.5.
//
// # Invariants
//
//  1. Any input either decodes or fails with ErrMalformed. Nothing here panics.
//  2. A datum may share memory with the bytes it was decoded from. Neither is ever modified.
package table
