// Writing pairs: Put, BatchPut.

package raw

import (
	"fmt"

	"tinykv/kv/engine"
)

// Put returns a batch that sets key to value, which may be empty. The pair expires ttl seconds
// after now, or never if ttl is NoTTL. Errors: ErrEmptyKey, ErrKeyTooLarge, ErrValueTooLarge,
// ErrBadTTL.
func Put(cf engine.CF, key, value []byte, ttl, now uint64) (*engine.Batch, error) {
	batch := &engine.Batch{}
	if err := addPut(batch, cf, key, value, ttl, now); err != nil {
		return nil, err
	}
	return batch, nil
}

// BatchPut returns a single batch that puts all the pairs. If two have the same key, the later one
// wins. ttls is empty, or holds one time to live for all pairs, or one per pair ([ttlOf]).
//
// Errors (no batch is returned): ErrBadTTL for any other number of ttls; any error from [Put].
func BatchPut(cf engine.CF, pairs []Pair, ttls []uint64, now uint64) (*engine.Batch, error) {
	if len(ttls) > 1 && len(ttls) != len(pairs) {
		return nil, fmt.Errorf("%w: %d TTLs for %d pairs; give none, one, or one per pair",
			ErrBadTTL, len(ttls), len(pairs))
	}
	batch := &engine.Batch{}
	for i, pair := range pairs {
		if err := addPut(batch, cf, pair.Key, pair.Value, ttlOf(i, ttls), now); err != nil {
			return nil, err
		}
	}
	return batch, nil
}

// ttlOf returns the time to live of pair i.
func ttlOf(i int, ttls []uint64) uint64 {
	switch len(ttls) {
	case 0:
		return NoTTL
	case 1:
		return ttls[0]
	default:
		return ttls[i]
	}
}

// addPut is like [Put], but adds the put to batch. On error, batch is unchanged.
func addPut(batch *engine.Batch, cf engine.CF, key, value []byte, ttl, now uint64) error {
	if err := checkPair(key, value); err != nil {
		return err
	}
	expiresAt, err := expiry(ttl, now)
	if err != nil {
		return err
	}
	batch.Put(cf, key, encodeValue(value, expiresAt))
	return nil
}
