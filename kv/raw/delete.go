// Deleting pairs: Delete, BatchDelete, DeleteRange.

package raw

import "tinykv/kv/engine"

// Delete returns a batch that removes key. It is not an error if the key has no pair. Errors:
// ErrEmptyKey, ErrKeyTooLarge.
func Delete(cf engine.CF, key []byte) (*engine.Batch, error) {
	return BatchDelete(cf, [][]byte{key})
}

// BatchDelete returns a single batch that removes all the keys. If any key is invalid, it returns
// no batch and fails with ErrEmptyKey or ErrKeyTooLarge.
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

// DeleteRange returns a batch that removes every key k with start <= k < end. An empty start means
// the first key, and an empty end means past the last. start == end removes nothing. Errors:
// ErrInvertedRange, ErrKeyTooLarge.
func DeleteRange(cf engine.CF, start, end []byte) (*engine.Batch, error) {
	if err := checkRange(start, end); err != nil {
		return nil, err
	}
	batch := &engine.Batch{}
	batch.DeleteRange(cf, start, end)
	return batch, nil
}
