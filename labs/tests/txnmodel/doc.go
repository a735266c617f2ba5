// Package txnmodel checks generated commands of transactions against their contracts. The stages
// 4b, 4c and 4e use it.
//
//	stored records ──► a command of package txn ──► result, and stored records
//	      └──────────► its contract, on lists ────► acceptable results, and stored records
//
// Each command is judged by the records that it finds, so commands that a stage doesn't grade only
// prepare records for the others. The commands need not come from a correct client: they have few
// keys and timestamps, and come in any order. One case in twenty has hundreds of keys or records
// (large.go).
// A failure shows them in the notation of package scripttest.
//
// Where a contract leaves a choice, such as which of two errors to return, the model accepts each.
package txnmodel
