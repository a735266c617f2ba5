// Staging: the operations of a batch become writes of a transaction.

package badger

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// stageBatch adds the operations of the valid batch b to txn, in the order of b.Ops(). It returns
// the first error. The caller commits txn, or discards it after an error.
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

// stageRangeDelete deletes the keys [start, end) of the column family cf in txn, including keys
// that txn itself has put. The bounds are as for [EncodeRange]. An inverted range is empty.
//
// Each deleted key counts as len(encoded key) + engine.OpOverhead bytes. As soon as the sum for
// this call exceeds engine.MaxBatchSize, the error is engine.ErrTooLarge. Errors of txn are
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
		// Badger deletes a range key by key, and holds all these deletions in memory until the
		// commit.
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
