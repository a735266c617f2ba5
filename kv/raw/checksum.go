// Range checksums. Two stores with the same pairs have the same checksum.

package raw

import (
	"hash/crc64"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

// Checksum is the checksum of a set of pairs.
type Checksum struct {
	XOR   uint64 // XOR of the CRC-64 (ECMA polynomial) of each pair's key and value
	Pairs uint64 // number of pairs
	Bytes uint64 // total length of the keys and values
}

var ecma = crc64.MakeTable(crc64.ECMA)

// ChecksumOf returns the checksum of all unexpired pairs in the ranges. Expiry times are not part
// of the checksum. The ranges must not overlap, because a pair counted twice cancels out in XOR.
// Errors: ErrInvertedRange, ErrKeyTooLarge for any of the ranges; errors from the snapshot.
func ChecksumOf(snap engine.Snapshot, cf engine.CF, ranges []region.Range, now uint64) (Checksum, error) {
	var sum Checksum
	for _, r := range ranges {
		if err := checkRange(r.Start, r.End); err != nil {
			return Checksum{}, err
		}
	}
	const reverse = false
	for _, r := range ranges {
		err := walk(snap, cf, r.Start, r.End, reverse, now, func(key, value []byte) (bool, error) {
			sum.add(key, value)
			return true, nil
		})
		if err != nil {
			return Checksum{}, err
		}
	}
	return sum, nil
}

func (c *Checksum) add(key, value []byte) {
	keyCRC := crc64.Checksum(key, ecma)
	c.XOR ^= crc64.Update(keyCRC, ecma, value)
	c.Pairs++
	c.Bytes += uint64(len(key) + len(value))
}
