// The safe point of a store: the highest timestamp up to which garbage was collected in its data.
//
//	family   key                                                  value
//	meta     "safe point" │ ^safe point (8 bytes, big-endian)     empty
//
// Garbage collection writes this record in the batch that deletes versions. So every copy of the
// data that has the deletions also has the record: each replica, each snapshot of the engine, and
// the engine after a crash.
//
// The number is in the key, not in the value. The regions of a store apply their logs in any order,
// so a lower number in a value could overwrite a higher one. With a key for each number, a put can
// only raise the safe point. The price is one small key for each safe point. The bits of the number
// are inverted, so that the highest safe point has the first key.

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

// safePointKeys are the bounds of all safe points above 0, the highest first.
var safePointKeys = IterOptions{Lower: safePointKey(math.MaxUint64), Upper: safePointKey(0)}

// RaiseSafePoint adds an operation that records the given timestamp. Once the batch is written,
// SafePoint returns that timestamp or a higher one.
func (b *Batch) RaiseSafePoint(at uint64) {
	b.add(Op{Kind: OpPut, CF: Meta, Key: safePointKey(at), Value: []byte{}})
}

// RaisesSafePoint reports whether op comes from Batch.RaiseSafePoint. Such an operation belongs to
// no range of keys, and is the only operation on Meta that a region's log may contain.
func (op Op) RaisesSafePoint() bool {
	if op.CF != Meta || op.Kind != OpPut {
		return false
	}
	return len(op.Key) == len(safePointKeys.Lower) && bytes.HasPrefix(op.Key, []byte(safePointPrefix))
}

// SafePoint returns the highest safe point that was written to an engine, or 0. Errors: any error
// from the snapshot, ErrCorrupt.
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
