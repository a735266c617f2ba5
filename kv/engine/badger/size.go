// The size of a range.

package badger

import (
	"bytes"

	"github.com/Connor1996/badger"

	"tinykv/kv/engine"
)

// sizeWalkBytes is the size at which ApproximateSize stops counting. It is far above the size of a
// region.
const sizeWalkBytes = 1 << 30

// ApproximateSize implements engine.Engine. Badger has no estimate that is safe during compactions,
// so ApproximateSize visits each pair and adds up the sizes. It visits a few million pairs per
// second. The result is capped at sizeWalkBytes.
func (e *Engine) ApproximateSize(cf engine.CF, start, end []byte) (uint64, error) {
	if err := e.gate.Enter(); err != nil {
		return 0, err
	}
	defer e.gate.Leave()
	if err := checkCF(cf); err != nil {
		return 0, err
	}
	lower, upper := EncodeRange(cf, start, end)
	txn := e.db.NewTransaction(false) // read-only
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{StartKey: lower, EndKey: upper})
	defer it.Close()
	var size uint64
	for it.Seek(lower); it.Valid() && bytes.Compare(it.Item().Key(), upper) < 0; it.Next() {
		size += uint64(it.Item().EstimatedSize())
		if size > sizeWalkBytes {
			return sizeWalkBytes, nil
		}
	}
	return size, nil
}
