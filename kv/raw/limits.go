// Limits of requests, and the errors of invalid ones.

package raw

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"tinykv/kv/engine"
)

// Limits of the raw API. A request that exceeds one has no effect.
const (
	// MaxKeySize is the length of the longest key, in bytes. It is TiKV's default.
	MaxKeySize = 8 << 10
	// MaxBoundSize is the length of the longest bound of a range, in bytes. Clients use region
	// boundaries as bounds. In a cluster for transactions the boundaries are encoded keys, which
	// can be longer than any raw key.
	MaxBoundSize = engine.MaxKeySize
	// MaxValueSize is the length of the longest value, in bytes. It is below TiKV's default limit
	// of 8 MiB for a raft entry, and low enough for several values in a batch and in a gRPC
	// message.
	MaxValueSize = 6 << 20
	// MaxScanLimit is the largest limit of a scan, in pairs. TiKV's clients keep to the same limit.
	MaxScanLimit = 10240
	// MaxResultSize bounds the keys and values that one request returns, in bytes.
	MaxResultSize = 32 << 20
	// MaxTTL is the longest time to live, in seconds: 136 years. A larger number is a client's
	// mistake: a negative number that has wrapped around, or a time in the wrong unit.
	MaxTTL = math.MaxUint32
)

// NoTTL is the time to live of a pair that never expires.
const NoTTL = 0

// Errors of invalid requests. Their texts name the key or number. Return them to the client: a
// retry can't succeed.
var (
	// ErrEmptyKey: the key of a pair is empty. As a bound of a range the empty key is valid, and
	// means "no bound".
	ErrEmptyKey = errors.New("the key is empty")
	// ErrKeyTooLarge: a key has more than MaxKeySize bytes, or a bound more than MaxBoundSize.
	ErrKeyTooLarge = errors.New("the key is too large")
	// ErrValueTooLarge: a value has more than MaxValueSize bytes.
	ErrValueTooLarge = errors.New("the value is too large")
	// ErrBadTTL: a time to live is above MaxTTL, or the number of TTLs in a batch is not 0, 1, or
	// the number of pairs.
	ErrBadTTL = errors.New("bad time to live")
	// ErrBadLimit: the limit of a scan is above MaxScanLimit.
	ErrBadLimit = errors.New("the limit is too large")
	// ErrInvertedRange: a range ends before it starts.
	ErrInvertedRange = errors.New("the range ends before it starts")
	// ErrResultTooLarge: the result would exceed MaxResultSize. Ask for fewer pairs.
	ErrResultTooLarge = errors.New("the result is too large")
)

// checkKey returns an error for a key that no pair can have.
func checkKey(key []byte) error {
	if len(key) == 0 {
		return fmt.Errorf("%w: use at least one byte", ErrEmptyKey)
	}
	if len(key) > MaxKeySize {
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrKeyTooLarge, len(key), MaxKeySize)
	}
	return nil
}

// checkPair returns an error for a pair that can't be stored.
func checkPair(key, value []byte) error {
	if err := checkKey(key); err != nil {
		return err
	}
	if len(value) > MaxValueSize {
		return fmt.Errorf("%w: %d bytes, the limit is %d, for key %s",
			ErrValueTooLarge, len(value), MaxValueSize, quote(key))
	}
	return nil
}

// checkRange returns an error for bounds that are too long or inverted. An empty bound is no bound.
// A range with lower == upper is valid and empty.
func checkRange(lower, upper []byte) error {
	for _, bound := range [][]byte{lower, upper} {
		if len(bound) > MaxBoundSize {
			return fmt.Errorf("%w: a bound is %d bytes, the limit is %d", ErrKeyTooLarge, len(bound), MaxBoundSize)
		}
	}
	if len(upper) > 0 && bytes.Compare(lower, upper) > 0 {
		return fmt.Errorf("%w: from %s to %s", ErrInvertedRange, quote(lower), quote(upper))
	}
	return nil
}

// quote returns the beginning of a key for an error message.
func quote(key []byte) string {
	const limit = 32
	if len(key) > limit {
		return fmt.Sprintf("%q...", key[:limit])
	}
	return fmt.Sprintf("%q", key)
}
