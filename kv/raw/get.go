// Reads by key: Get, BatchGet, TTL.

package raw

import (
	"errors"
	"fmt"

	"tinykv/kv/engine"
)

// Pair is a key and its value.
type Pair struct {
	Key, Value []byte
}

// Get returns the value of key and whether it was found. An expired pair is not found. An empty
// value is found and returned as []byte{}. The value belongs to the caller. Errors: ErrEmptyKey,
// ErrKeyTooLarge; errors from the snapshot.
func Get(snap engine.Snapshot, cf engine.CF, key []byte, now uint64) (value []byte, found bool, err error) {
	value, _, found, err = lookup(snap, cf, key, now)
	return value, found, err
}

// BatchGet returns the pairs for the keys that [Get] finds, in the same order as keys. A key listed
// twice is returned twice.
//
// Errors (no result is returned): any error from Get, for any key; ErrResultTooLarge
// ([result.add]).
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

// TTL returns the number of seconds until a pair expires (at least 1), or NoTTL if it never does.
// Errors: ErrEmptyKey, ErrKeyTooLarge; errors from the snapshot.
func TTL(snap engine.Snapshot, cf engine.CF, key []byte, now uint64) (ttl uint64, found bool, err error) {
	_, expiresAt, found, err := lookup(snap, cf, key, now)
	if err != nil || !found || expiresAt == noExpiry {
		return NoTTL, found, err
	}
	return expiresAt - now, true, nil
}

// lookup is like [Get], but also returns the pair's expiry time. now is the current time in
// seconds. It returns engine.ErrCorrupt if the stored value fails to decode.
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

// result collects the pairs for a response.
type result struct {
	pairs []Pair
	bytes int
}

// add appends a pair. Error: ErrResultTooLarge if the pairs' total size would exceed MaxResultSize.
func (r *result) add(key, value []byte) error {
	r.bytes += len(key) + len(value)
	if r.bytes > MaxResultSize {
		return fmt.Errorf("%w: more than %d MiB, ask for fewer pairs", ErrResultTooLarge, MaxResultSize>>20)
	}
	r.pairs = append(r.pairs, Pair{key, value})
	return nil
}
