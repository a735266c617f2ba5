// Removing expired pairs. Reads never return them, so the server's sweep can remove them slowly.
// Each step of the sweep first finds some expired keys without taking latches (FindExpired). It
// then latches those keys, rereads them, and deletes the pairs that are still expired
// (DeleteExpired).

package raw

import (
	"bytes"
	"fmt"

	"tinykv/kv/engine"
)

// FindExpired reads at most limit pairs, beginning at start, and returns the keys of the expired
// ones. next is where to resume, or nil at the end of the column family. The pairs may be rewritten
// before the caller deletes them; see DeleteExpired. Errors: engine.ErrCorrupt; errors from the
// snapshot.
func FindExpired(snap engine.Snapshot, cf engine.CF, start []byte, limit int, now uint64,
) (keys [][]byte, next []byte, err error) {
	it, err := snap.Iterator(cf, engine.IterOptions{Lower: start})
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if closeErr := it.Close(); err == nil {
			err = closeErr
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		if limit == 0 {
			return keys, bytes.Clone(it.Key()), nil
		}
		limit--
		_, expiresAt, err := decodeValue(it.Value())
		if err != nil {
			return nil, nil, fmt.Errorf("key %s: %w", quote(it.Key()), err)
		}
		if expired(expiresAt, now) {
			keys = append(keys, bytes.Clone(it.Key()))
		}
	}
	return keys, nil, nil
}

// DeleteExpired returns a batch that deletes each of the keys that has no live pair in this
// snapshot. The caller must prevent other writes to the keys from before it takes the snapshot
// until it has written the batch. Errors: ErrEmptyKey, ErrKeyTooLarge; errors from the snapshot.
func DeleteExpired(snap engine.Snapshot, cf engine.CF, keys [][]byte, now uint64) (*engine.Batch, error) {
	batch := &engine.Batch{}
	for _, key := range keys {
		_, found, err := Get(snap, cf, key, now)
		if err != nil {
			return nil, err
		}
		if !found {
			batch.Delete(cf, key)
		}
	}
	return batch, nil
}
