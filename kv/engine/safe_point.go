// The safe point of a store: the highest timestamp up to which garbage was collected in its data.
//
//	meta    "safe point" │ ^safe point (8 bytes, big-endian)    no value
//
// A collection writes this record in the batch that deletes versions, so every copy with the
// deletions also has the record: each replica, each snapshot of the engine, and the engine after a
// crash. The number is in the key, because then a put can only raise the safe point, in whatever
// order regions apply their logs. The price is one small key for each safe point.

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

// RaiseSafePoint adds an operation after which SafePoint returns at least at.
func (b *Batch) RaiseSafePoint(at uint64) { b.add(Op{OpPut, Meta, safePointKey(at), []byte{}}) }

// RaisesSafePoint reports whether Batch.RaiseSafePoint has added the operation. It belongs to no
// range of keys, and is the only operation on Meta that a region's log may contain.
func (op Op) RaisesSafePoint() bool {
	return op.CF == Meta && op.Kind == OpPut && len(op.Key) == len(safePointKeys.Lower) &&
		bytes.HasPrefix(op.Key, []byte(safePointPrefix))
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
	return ^binary.BigEndian.Uint64(it.Key()[len(safePointPrefix):]), nil
}
