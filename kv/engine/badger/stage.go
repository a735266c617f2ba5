//go:build cgo

// Staging: the operations of a batch become writes of a transaction.

package badger

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// stageBatch adds the operations of b to txn, in the order of b.Ops(). For each operation op,
// op.Kind says what to do:
//
//	engine.OpPut          txn.put sets op.Key of op.CF to op.Value
//	engine.OpDelete       txn.delete removes op.Key of op.CF
//	engine.OpDeleteRange  stageRangeDelete removes the range [op.Key, op.Value) of op.CF
//
// txn.put and txn.delete take encoded keys (EncodeKey). stageBatch returns the first error.
//
// You may assume that b is valid. The caller commits txn, or discards txn after an error.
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

// stageRangeDelete adds to txn the deletion of a range of keys of cf:
//   - If end is empty, the range has each key k of cf with start <= k.
//   - Otherwise the range has each key k of cf with start <= k < end. With start >= end there is no
//     such key.
//
// A key in the range is also deleted if it was put earlier in the same txn.
//
// Badger has no range delete: find the keys with txn.forwardCursor, and delete each key.
//
// Each deleted key counts as len(encoded key) + engine.OpOverhead bytes. As soon as the sum
// exceeds engine.MaxBatchSize, stageRangeDelete returns engine.ErrTooLarge.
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
