// A store's safe point: the highest timestamp up to which its data has been garbage collected.
//
//	family   key                                                  value
//	meta     "safe point" │ ^safe point (8 bytes, big-endian)     empty
//
// Garbage collection writes this record in the same batch that deletes versions, so every copy of
// the data that has the deletions also has the record: each replica, each engine snapshot, and the
// engine after a crash.
//
// The number is in the key, not the value. The regions on a store apply their logs in any order, so
// a lower number in a value could overwrite a higher one. With one key per number, a put can only
// raise the safe point. The cost is one small key per safe point. The number's bits are inverted so
// that the highest safe point sorts first.

package engine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
)

const safePointPrefix = "safe point"

func safePointKey(at uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(safePointPrefix), ^at)
}

// safePointKeys is the key range of all safe points above 0, highest first.
var safePointKeys = IterOptions{Lower: safePointKey(math.MaxUint64), Upper: safePointKey(0)}

// RaiseSafePoint adds an operation that records the given timestamp. Once the batch is written,
// SafePoint returns that timestamp or a higher one.
func (b *Batch) RaiseSafePoint(at uint64) {
	b.add(Op{Kind: OpPut, CF: Meta, Key: safePointKey(at), Value: []byte{}})
}

// RaisesSafePoint reports whether op was created by Batch.RaiseSafePoint. Such an operation doesn't
// belong to any key range and is the only operation on Meta that a region's log may contain.
func (op Op) RaisesSafePoint() bool {
	if op.CF != Meta || op.Kind != OpPut {
		return false
	}
	return len(op.Key) == len(safePointKeys.Lower) && bytes.HasPrefix(op.Key, []byte(safePointPrefix))
}

// SafePoint returns the highest safe point written to an engine, or 0. Errors: any error from the
// snapshot, ErrCorrupt.
func SafePoint(snap Snapshot) (uint64, error) {
	it, err := snap.Iterator(Meta, safePointKeys)
	if err != nil {
		return 0, err
	}
	defer it.Close()
	if !it.First() {
		return 0, it.Err()
	}
	if len(it.Key()) != len(safePointKeys.Lower) {
		return 0, fmt.Errorf("%w: key %q among the safe points", ErrCorrupt, it.Key())
	}
	inverted := binary.BigEndian.Uint64(it.Key()[len(safePointPrefix):])
	return ^inverted, nil
}
