// The stored form of a value.
//
//	┌───────────────┬──────────────────────────────┬────────┐
//	│ value         │ expiry: 8 bytes, big-endian, │ flags: │
//	│               │ only if flags has bit 0      │ 1 byte │
//	└───────────────┴──────────────────────────────┴────────┘
//
// The flags come last, so that the value is a prefix and doesn't need to be copied. The other flag
// bits are reserved.

package raw

import (
	"encoding/binary"
	"fmt"

	"tinykv/kv/engine"
)

const (
	flagExpires = 1 << 0
	expirySize  = 8 // bytes
	flagsSize   = 1 // bytes
)

// noExpiry is the expiry of a pair that never expires.
const noExpiry = 0

// expiry returns the time, in seconds, at which a pair with this time to live expires, or noExpiry
// for NoTTL. Error: ErrBadTTL.
func expiry(ttl, now uint64) (uint64, error) {
	if ttl == NoTTL {
		return noExpiry, nil
	}
	if ttl > MaxTTL {
		return 0, fmt.Errorf("%w: %d seconds (%d if signed), the maximum is %d",
			ErrBadTTL, ttl, int64(ttl), uint64(MaxTTL))
	}
	return now + ttl, nil
}

// expired reports whether a pair with this expiry has expired as of now.
func expired(expiresAt, now uint64) bool { return expiresAt != noExpiry && now >= expiresAt }

// encodeValue returns the stored form of a value in a newly allocated slice.
func encodeValue(value []byte, expiresAt uint64) []byte {
	stored := make([]byte, 0, len(value)+expirySize+flagsSize)
	stored = append(stored, value...)
	if expiresAt == noExpiry {
		return append(stored, 0) // no flags
	}
	return append(binary.BigEndian.AppendUint64(stored, expiresAt), flagExpires)
}

// decodeValue extracts the value and expiry from a stored form. The value is a subslice of stored,
// not a copy. Error: engine.ErrCorrupt.
func decodeValue(stored []byte) (value []byte, expiresAt uint64, err error) {
	end := len(stored) - flagsSize
	if end < 0 {
		return nil, 0, fmt.Errorf("a stored raw value without flags: %w", engine.ErrCorrupt)
	}
	switch flags := stored[end]; {
	case flags == 0:
		return stored[:end:end], noExpiry, nil
	case flags == flagExpires && end >= expirySize:
		end -= expirySize
		return stored[:end:end], binary.BigEndian.Uint64(stored[end:]), nil
	default:
		return nil, 0, fmt.Errorf("a stored raw value of %d bytes with flags %#x: %w",
			len(stored), flags, engine.ErrCorrupt)
	}
}
