// Reads by key: Get, BatchGet, TTL.

package raw

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
)

// Pair is a key with its value.
type Pair struct {
	Key, Value []byte
}

// Get returns the value of key, and whether there is one: an expired pair is not found. An empty
// value is found, and is []byte{}. The value belongs to the caller.
// Errors: ErrEmptyKey, ErrKeyTooLarge; errors from the snapshot.
func Get(snap engine.Snapshot, cf engine.CF, key []byte, now uint64) (value []byte, found bool, err error) {
	value, _, found, err = lookup(snap, cf, key, now)
	return value, found, err
}

// BatchGet returns the pair of each key in the argument keys, in the same order.
//   - A key is skipped if it has no pair, or if its pair has expired. The argument now is the
//     present time, in seconds.
//   - A key that is listed twice is returned twice.
//
// The total size of the returned pairs has a limit. Collect the pairs with [result.add], which
// checks that limit.
//
// Example: a and c have pairs, and b has none. For the keys c, b, a, c the result has the pairs of
// c, a and c.
//
// After an error there is no result. The errors are:
//   - ErrEmptyKey or ErrKeyTooLarge if any key is invalid.
//   - ErrResultTooLarge.
//   - engine.ErrCorrupt if a stored value doesn't decode.
//   - Any error of the snapshot. But engine.ErrNotFound only means that a key has no pair.
func BatchGet(snap engine.Snapshot, cf engine.CF, keys [][]byte, now uint64) ([]Pair, error) {
	var found result
	for _, key := range keys {
		value, exists, err := Get(snap, cf, key, now)
		if err != nil {
			return nil, err
		}
		if !exists {
			continue
		}
		if err := found.add(key, value); err != nil {
			return nil, err
		}
	}
	return found.pairs, nil
}

// TTL returns the seconds until a pair expires, at least 1, or NoTTL if it never does.
// Errors: ErrEmptyKey, ErrKeyTooLarge; errors from the snapshot.
func TTL(snap engine.Snapshot, cf engine.CF, key []byte, now uint64) (ttl uint64, found bool, err error) {
	_, expiresAt, found, err := lookup(snap, cf, key, now)
	if err != nil || !found || expiresAt == noExpiry {
		return NoTTL, found, err
	}
	return expiresAt - now, true, nil
}

// lookup reads the pair of key in the column family cf. The argument now is the present time, in
// seconds.
//
// The snapshot stores the value together with its expiry time, and decodeValue separates the two.
// The expiry time is the time at which the pair expires, in seconds. For a pair that never expires,
// the expiry time is the constant noExpiry.
//
// The first case that fits applies:
//  1. key is invalid (checkKey): the error is ErrEmptyKey or ErrKeyTooLarge. lookup reads nothing.
//  2. key has no pair, so the snapshot returns engine.ErrNotFound: found is false, and err is nil.
//  3. The snapshot returns another error: lookup returns that error.
//  4. The stored bytes don't decode: the error is engine.ErrCorrupt.
//  5. The pair has an expiry time other than noExpiry, and that time is <= now. The pair has
//     expired: found is false, and err is nil.
//  6. Otherwise lookup returns the value and the expiry time, and found is true. The caller is
//     allowed to keep and change the value.
func lookup(snap engine.Snapshot, cf engine.CF, key []byte, now uint64,
) (value []byte, expiresAt uint64, found bool, err error) {
	if err := checkKey(key); err != nil {
		return nil, 0, false, err
	}
	stored, err := snap.Get(cf, key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil, 0, false, nil
	}
	if err != nil {
		return nil, 0, false, err
	}
	value, expiresAt, err = decodeValue(stored)
	if err != nil {
		return nil, 0, false, fmt.Errorf("key %s: %w", quote(key), err)
	}
	if expired(expiresAt, now) {
		return nil, 0, false, nil
	}
	return value, expiresAt, true, nil
}

// result collects the pairs of a response.
type result struct {
	pairs []Pair
	bytes int
}

// add appends a pair. Error: ErrResultTooLarge if all pairs together would exceed MaxResultSize.
func (r *result) add(key, value []byte) error {
	r.bytes += len(key) + len(value)
	if r.bytes > MaxResultSize {
		return fmt.Errorf("%w: more than %d MiB, ask for fewer pairs", ErrResultTooLarge, MaxResultSize>>20)
	}
	r.pairs = append(r.pairs, Pair{key, value})
	return nil
}
