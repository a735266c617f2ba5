// Package memcomparable encodes byte strings so that they can be followed by other data and still
// sort like the originals.
//
// A key's versions are stored under the key plus a timestamp. Without an encoding, the versions of
// "a" and "ab" would be interleaved, since a timestamp can contain any bytes. The encoding splits
// the key into groups of eight bytes. A marker after each group says how many of its bytes belong
// to the key:
//
//	""           00 00 00 00 00 00 00 00  F7
//	"abc"        61 62 63 00 00 00 00 00  FA
//	"abcdefgh"   61 62 63 64 65 66 67 68  FF   00 00 00 00 00 00 00 00  F7
//	              └ a group, padded ────┘  └ FF minus the number of padding bytes
//
// Invariants:
//
//  1. Encode(a) < Encode(b) if and only if a < b.
//  2. No encoding is a prefix of another, so a suffix never changes the order of two keys.
//  3. Decode accepts only what Encode returns.
//
// The format comes from MyRocks ("MyRocks record format", section "Memcomparable format") and TiKV.
// Regions in a transactional cluster start and end at encoded keys, so clients need the format too.
package memcomparable

import (
	"bytes"
	"errors"
	"fmt"
)

const (
	groupSize  = 8    // key bytes per group
	fullMarker = 0xFF // the marker for a group with no padding
)

// ErrInvalid is returned by Decode for bytes that Encode never produces.
var ErrInvalid = errors.New("not a memcomparable key")

// Encode returns the encoding of key in a new slice. See the package comment for the format.
func Encode(key []byte) []byte {
	encoded := make([]byte, 0, (len(key)/groupSize+1)*(groupSize+1))
	for {
		n := min(len(key), groupSize)
		var group [groupSize]byte
		copy(group[:], key[:n])
		encoded = append(encoded, group[:]...)
		encoded = append(encoded, byte(fullMarker-groupSize+n))
		if n < groupSize {
			return encoded
		}
		key = key[n:]
	}
}

// Decode is the inverse of [Encode]. It returns the key encoded at the start of the input, in a new
// slice, and the bytes that follow the encoding. It returns [ErrInvalid] if the input does not
// start with the encoding of any key.
func Decode(encoded []byte) (key, rest []byte, err error) {
	key = make([]byte, 0, len(encoded))
	for rest = encoded; len(rest) > groupSize; {
		group, marker := rest[:groupSize], rest[groupSize]
		rest = rest[groupSize+1:]
		n := groupSize - int(fullMarker-marker)
		if n < 0 {
			return nil, nil, fmt.Errorf("%w: marker %#x", ErrInvalid, marker)
		}
		// Allowing other padding would give one key two encodings that sort differently.
		for _, padding := range group[n:] {
			if padding != 0 {
				return nil, nil, fmt.Errorf("%w: padding %#x", ErrInvalid, group[n:])
			}
		}
		key = append(key, group[:n]...)
		if n < groupSize {
			return key, rest, nil
		}
	}
	return nil, nil, fmt.Errorf("%w: it has no last group", ErrInvalid)
}

// Ceil returns the smallest valid encoding that is >= b. b may contain any bytes. Regions in a
// transactional cluster start at encoded keys, so Ceil rounds b up to a valid region boundary. It
// never returns the encoding of the empty key, which as a boundary would mean "no bound".
//
// Example: Ceil("g") is Encode("g").
func Ceil(b []byte) []byte {
	var key []byte // the key whose encoding is the result, as built so far
	for {
		// Read the next bytes of b as a group and its marker. Missing bytes count as zeros.
		var group [groupSize]byte
		copy(group[:], b)
		marker, rest := 0, []byte(nil)
		if len(b) > groupSize {
			marker, rest = int(b[groupSize]), b[groupSize+1:]
		}

		// Try to end the key in this group, with n key bytes followed by padding. Only the group's
		// trailing zeros can be padding. Use the first n whose encoding is not below b.
		least := len(bytes.TrimRight(group[:], "\x00"))
		if len(key) == 0 {
			least = max(least, 1) // the key must not be empty
		}
		for n := least; n < groupSize; n++ {
			ownMarker := fullMarker - groupSize + n // that encoding's marker
			equalsB := ownMarker == marker && len(rest) == 0
			if ownMarker > marker || equalsB {
				return Encode(append(key, group[:n]...))
			}
		}

		// The key needs the whole group, which therefore gets the full marker. If the marker in b
		// is lower, the encoding is already above b and the key can end here.
		key = append(key, group[:]...)
		if marker < fullMarker {
			return Encode(key)
		}
		b = rest
	}
}
