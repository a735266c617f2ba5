// Deletion of pairs: Delete, BatchDelete, DeleteRange.

package raw

import "tinykv/kv/engine"

// Delete returns the batch that removes key. A key without a pair is no error.
// Errors: ErrEmptyKey, ErrKeyTooLarge.
func Delete(cf engine.CF, key []byte) (*engine.Batch, error) {
	return BatchDelete(cf, [][]byte{key})
}

// BatchDelete returns one batch that removes all keys.
// If any key is invalid, there is no batch, and the error is ErrEmptyKey or ErrKeyTooLarge.
func BatchDelete(cf engine.CF, keys [][]byte) (*engine.Batch, error) {
	batch := &engine.Batch{}
	for _, key := range keys {
		if err := checkKey(key); err != nil {
			return nil, err
		}
		batch.Delete(cf, key)
	}
	return batch, nil
}

// DeleteRange returns the batch that removes every key k with start <= k < end. An empty start is
// the first key, an empty end is beyond the last. start == end removes nothing.
// Errors: ErrInvertedRange, ErrKeyTooLarge.
func DeleteRange(cf engine.CF, start, end []byte) (*engine.Batch, error) {
	if err := checkRange(start, end); err != nil {
		return nil, err
	}
	batch := &engine.Batch{}
	batch.DeleteRange(cf, start, end)
	return batch, nil
}
