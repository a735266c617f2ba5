// Package txnmodel checks generated transaction commands against their contracts. Stages 4b, 4c and
// 4e use it.
//
//	stored records ──► a command of package txn ──► result, and stored records
//	      └──────────► the model of its contract ─► acceptable results, and stored records
//
// The model judges each command by the records actually stored before it runs. A command that a
// stage doesn't grade can therefore run unchecked, just to set up records for the other commands.
//
// The commands need not come from a correct client: they use only a few keys and timestamps and
// arrive in any order. One case in twenty has hundreds of keys or records (large.go). A failure
// prints the commands in package scripttest's notation.
//
// Where a contract allows a choice, such as which of two errors to return, the model accepts every
// option.
package txnmodel
