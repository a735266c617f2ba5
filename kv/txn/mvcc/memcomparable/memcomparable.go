// Package memcomparable encodes byte strings so that they can be followed by other data and still
// sort like the originals.
//
// The versions of a key are stored under the key and a timestamp. Without an encoding, the versions
// of "a" and of "ab" would mix, since a timestamp can contain any bytes. The encoding cuts the key
// into groups of eight bytes. A marker after each group says how many of its bytes belong to the
// key:
//
//	""           00 00 00 00 00 00 00 00  F7
//	"abc"        61 62 63 00 00 00 00 00  FA
//	"abcdefgh"   61 62 63 64 65 66 67 68  FF   00 00 00 00 00 00 00 00  F7
//	              └ a group, padded ────┘  └ FF minus the number of padding bytes
//
// Invariants:
//
//  1. Encode(a) < Encode(b) if and only if a < b.
//  2. No encoding is a prefix of another one. So a suffix never changes the order of two keys.
//  3. Decode accepts nothing but what Encode returns.
//
// The format comes from MyRocks ("MyRocks record format", section "Memcomparable format") and TiKV.
// The regions of a transactional cluster begin and end at encoded keys, so clients need it, too.
package memcomparable

import (
	"bytes"
	"errors"
	"fmt"
)

const (
	groupSize  = 8    // bytes of the key in a group
	fullMarker = 0xFF // the marker of a group without padding
)

// ErrInvalid is the error of Decode for bytes that Encode never returns.
var ErrInvalid = errors.New("not a memcomparable key")

// Encode returns the encoding of key, in new memory. The package's comment has the format.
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

// Decode is the reverse of [Encode]. It returns the key whose encoding begins the input, in new
// memory, and the bytes that follow that encoding. The error is [ErrInvalid] if the input does not
// begin with the encoding of any key.
func Decode(encoded []byte) (key, rest []byte, err error) {
	key = make([]byte, 0, len(encoded))
	for rest = encoded; len(rest) > groupSize; {
		group, marker := rest[:groupSize], rest[groupSize]
		rest = rest[groupSize+1:]
		n := groupSize - int(fullMarker-marker)
		if n < 0 {
			return nil, nil, fmt.Errorf("%w: marker %#x", ErrInvalid, marker)
		}
		// Other padding would give one key two encodings, which sort to different places.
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

// Ceil returns the smallest valid encoding that is >= b. b can be any bytes. The regions of a
// transactional cluster begin at encodings, so Ceil rounds b up to a valid region boundary. The
// encoding of the empty key is never the result: as a boundary it would mean "no bound".
//
// Example: Ceil("g") is Encode("g").
func Ceil(b []byte) []byte {
	var key []byte // the key whose encoding is the result, as far as it is known
	for {
		// Read the next bytes of b as a group and its marker. Missing bytes count as zeros.
		var group [groupSize]byte
		copy(group[:], b)
		marker, rest := 0, []byte(nil)
		if len(b) > groupSize {
			marker, rest = int(b[groupSize]), b[groupSize+1:]
		}

		// Try to end the key in this group, with n bytes of key and then padding. Only the zeros
		// at the end of the group can be padding. The first n whose encoding is not below b wins.
		least := len(bytes.TrimRight(group[:], "\x00"))
		if len(key) == 0 {
			least = max(least, 1) // the key must not be empty
		}
		for n := least; n < groupSize; n++ {
			ownMarker := fullMarker - groupSize + n // the marker of that encoding
			equalsB := ownMarker == marker && len(rest) == 0
			if ownMarker > marker || equalsB {
				return Encode(append(key, group[:n]...))
			}
		}

		// The key needs the whole group, which then gets the full marker. If the marker in b is
		// lower, the encoding is above b already, and the key can end here.
		key = append(key, group[:]...)
		if marker < fullMarker {
			return Encode(key)
		}
		b = rest
	}
}
