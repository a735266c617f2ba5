// Writes of pairs: Put, BatchPut.

package raw

import (
	"fmt"

	"tinykv/kv/engine"
)

// Put returns the batch that sets key to value, which may be empty. The pair expires ttl seconds
// after now, or never if ttl is NoTTL.
// Errors: ErrEmptyKey, ErrKeyTooLarge, ErrValueTooLarge, ErrBadTTL.
func Put(cf engine.CF, key, value []byte, ttl, now uint64) (*engine.Batch, error) {
	batch := &engine.Batch{}
	if err := addPut(batch, cf, key, value, ttl, now); err != nil {
		return nil, err
	}
	return batch, nil
}

// BatchPut returns one batch that has a put for each of the pairs. After an error there is no
// batch. The argument now is the present time, in seconds.
//
// First check the length of ttls, which gives each pair its time to live (TTL). Return ErrBadTTL
// unless the length is one of these:
//   - 0: no pair expires.
//   - 1: ttls[0] is for all pairs.
//   - len(pairs): ttls[i] is for pairs[i].
//
// Then add the puts. Duplicate keys are allowed, and the later pair must win. The given helper
// ttlOf returns the TTL of one pair, without checking the length of ttls. If the key, the value or
// the TTL of any pair is invalid, return the error: ErrEmptyKey, ErrKeyTooLarge, ErrValueTooLarge
// or ErrBadTTL.
func BatchPut(cf engine.CF, pairs []Pair, ttls []uint64, now uint64) (*engine.Batch, error) {
	if len(ttls) > 1 && len(ttls) != len(pairs) {
		return nil, fmt.Errorf("%w: %d of them for %d pairs, give none, one, or one for each",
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

// addPut adds one put to batch. The put sets key to value in the column family cf. ttl is the
// pair's time to live, and now is the present time, both in seconds.
//  1. Check key and value with checkPair. Its errors are ErrEmptyKey, ErrKeyTooLarge and
//     ErrValueTooLarge.
//  2. Compute the time at which the pair expires, with the function [expiry]. Its error is
//     ErrBadTTL.
//  3. Add the put. The bytes to store are the value together with the time of step 2 (encodeValue).
//
// If a step fails, addPut returns its error, and batch is unchanged.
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
