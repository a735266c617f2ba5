// Checksums: badger's tables have none, so each value is stored with one.
//
//	┌─────────────────────────────────┬────────────┐
//	│ crc32c of encoded key and value │ value      │
//	│ u32, little-endian              │            │
//	└─────────────────────────────────┴────────────┘

package badger

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"tinykv/kv/engine"
)

const checksumBytes = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeValue returns what badger stores for a value under an encoded key. The result is a new
// slice.
func encodeValue(encodedKey, value []byte) []byte {
	stored := make([]byte, checksumBytes, checksumBytes+len(value))
	binary.LittleEndian.PutUint32(stored, valueChecksum(encodedKey, value))
	return append(stored, value...)
}

// decodeValue reverses encodeValue. The result is a subslice of stored. Error: engine.ErrCorrupt.
func decodeValue(encodedKey, stored []byte) ([]byte, error) {
	if len(stored) >= checksumBytes {
		sum := binary.LittleEndian.Uint32(stored)
		value := stored[checksumBytes:]
		if sum == valueChecksum(encodedKey, value) {
			return value, nil
		}
	}
	return nil, fmt.Errorf("%w: the value of key %q fails its checksum", engine.ErrCorrupt, encodedKey)
}

// valueChecksum covers the key as well as the value, so a scan also detects a corrupt key.
func valueChecksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}
