// Staging: turning a batch's operations into writes in a transaction.

package badger

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// stageBatch adds the operations in b, a valid batch, to txn in b.Ops() order. It returns the first
// error. The caller commits txn, or discards it on error.
func stageBatch(txn *transaction, b *engine.Batch) error {
	for op := range b.Ops() {
		var err error
		switch op.Kind {
		case engine.OpPut:
			err = txn.put(EncodeKey(op.CF, op.Key), op.Value)
		case engine.OpDelete:
			err = txn.delete(EncodeKey(op.CF, op.Key))
		case engine.OpDeleteRange:
			err = stageRangeDelete(txn, op.CF, op.Key, op.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stageRangeDelete deletes the keys in [start, end) from column family cf in txn, including keys
// that txn itself has put. The bounds are interpreted as in [EncodeRange]. An inverted range is
// empty.
//
// Each deleted key counts as len(encoded key) + engine.OpOverhead bytes. As soon as the total for
// this call exceeds engine.MaxBatchSize, it fails with engine.ErrTooLarge. Errors from txn are
// returned.
func stageRangeDelete(txn *transaction, cf engine.CF, start, end []byte) error {
	lower, upper := EncodeRange(cf, start, end)
	c := txn.forwardCursor()
	defer c.close()
	size := 0
	for c.seek(lower); c.valid(); c.next() {
		key := c.key()
		if bytes.Compare(key, upper) >= 0 {
			break
		}
		// Badger deletes a range key by key and holds all the deletions in memory until the commit.
		size += len(key) + engine.OpOverhead
		if size > engine.MaxBatchSize {
			return fmt.Errorf("%w: the range [%q, %q) in %v has too many keys for one batch; delete it in parts",
				engine.ErrTooLarge, start, end, cf)
		}
		if err := txn.delete(key); err != nil {
			return err
		}
	}
	return nil
}
