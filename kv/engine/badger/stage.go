//go:build cgo

// Staging: the operations of a batch become writes of a transaction.

package badger

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// stageBatch adds the operations of the batch b to the transaction txn, in the order of b.Ops(). If
// an operation fails, stageBatch stops and returns that error.
//
// You may assume that b is valid. The caller commits txn, or discards txn after an error.
//
// For each operation op, op.Kind says what to do in the column family op.CF:
//   - engine.OpPut: encode op.Key (EncodeKey), and set the encoded key to op.Value with txn.put.
//   - engine.OpDelete: encode op.Key, and remove the encoded key with txn.delete.
//   - engine.OpDeleteRange: op.Key is the start of a range, and op.Value is its end. Don't encode
//     them. Remove the keys of that range with stageRangeDelete.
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

// stageRangeDelete deletes a range of keys of the column family cf, in the transaction txn. The
// arguments start and end are not encoded. The range has these keys k:
//   - If end is empty: each k with start <= k.
//   - If end is not empty: each k with start <= k < end. So the range is empty if start >= end.
//
// Badger has no range delete. So find the keys with txn.forwardCursor, and delete each key. A key
// that an earlier operation of txn has put into the range must be deleted, too.
//
// The size of one range delete has a limit. Each deleted key counts as len(encoded key) +
// engine.OpOverhead bytes. As soon as the sum for this call exceeds engine.MaxBatchSize,
// stageRangeDelete returns engine.ErrTooLarge.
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
		size += len(key) + engine.OpOverhead
		if size > engine.MaxBatchSize {
			return fmt.Errorf("%w: the range [%q, %q) of %v holds too many keys to delete at once, delete it in parts",
				engine.ErrTooLarge, start, end, cf)
		}
		if err := txn.delete(key); err != nil {
			return err
		}
	}
	return nil
}
