// Package table reads the keys and values in which TiDB keeps its tables.
//
//	row           t │ table │ _r │ handle                      →  the other columns
//	index entry   t │ table │ _i │ index │ columns │ handle    →  "0"
//	unique entry  t │ table │ _i │ index │ columns             →  handle
//
// The handle identifies a row. It is either an integer or a "common handle". A common handle is the
// encoded columns of a primary key that is not a single integer.
//
// Keys are encoded so that they sort like the values in them. So a range of values is a range of
// keys, and a region is a part of a table or of an index. Each partition of a table has its own
// table id.
//
// Begin with datum.go, then row.go and index.go. Each file draws its format, and collation.go has
// the order of strings. The formats follow TiDB 8.5.
//
// # Invariants
//
//  1. Any bytes either decode or give ErrMalformed. Nothing here panics.
//  2. A datum may share memory with the bytes that it came from. Neither is ever changed.
package table
