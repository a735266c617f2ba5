// Package txnmodel checks generated commands of transactions against their contracts. The stages
// 4b, 4c and 4e use it.
//
//	stored records ──► a command of package txn ──► result, and stored records
//	      └──────────► the model of its contract ─► acceptable results, and stored records
//
// The model judges each command by the records that are really stored before it. So a command that
// a stage doesn't grade can run unchecked, and only prepares records for the other commands.
//
// The commands need not come from a correct client: they have few keys and timestamps, and come in
// any order. One case in twenty has hundreds of keys or records (large.go). A failure shows the
// commands in the notation of package scripttest.
//
// Where a contract leaves a choice, such as which of two errors to return, the model accepts each.
package txnmodel
