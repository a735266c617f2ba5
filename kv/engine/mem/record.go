// The record: a batch as stored on disk.
//
//	┌────────────┬────────────┬──────────────────────────────────────────────────────┐
//	│ length  u32│ crc32c  u32│ payload: operations in order                          │
//	└────────────┴────────────┴──────────────────────────────────────────────────────┘
//	                            kind u8, cf u8, key length u32, value length u32, key, value
//
// Numbers are little-endian. The length includes the header. The checksum covers the length and the
// payload.

package mem

import (
	"encoding/binary"
	"hash/crc32"
	"iter"

	"tinykv/kv/engine"
)

const (
	recordHeader = 8  // the length at offset 0, and the checksum at offset 4
	opHeader     = 10 // the kind at offset 0, cf at 1, the key's length at 2, and the value's length at 6
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeRecord encodes ops as a record.
func encodeRecord(ops iter.Seq[engine.Op]) []byte {
	rec := make([]byte, recordHeader)
	for op := range ops {
		rec = append(rec, byte(op.Kind), byte(op.CF))
		rec = binary.LittleEndian.AppendUint32(rec, uint32(len(op.Key)))
		rec = binary.LittleEndian.AppendUint32(rec, uint32(len(op.Value)))
		rec = append(rec, op.Key...)
		rec = append(rec, op.Value...)
	}
	binary.LittleEndian.PutUint32(rec, uint32(len(rec)))
	binary.LittleEndian.PutUint32(rec[4:], recordSum(rec))
	return rec
}

// intact reports whether rec is a complete record with a valid checksum.
func intact(rec []byte) bool {
	if len(rec) < recordHeader {
		return false
	}
	length := int(binary.LittleEndian.Uint32(rec))
	sum := binary.LittleEndian.Uint32(rec[4:])
	return length == len(rec) && sum == recordSum(rec)
}

// recordOps yields the operations in an intact record. Their slices point into it.
func recordOps(rec []byte) iter.Seq[engine.Op] {
	return func(yield func(engine.Op) bool) {
		for p := rec[recordHeader:]; len(p) > 0; { // p begins at the next operation
			op := engine.Op{Kind: engine.OpKind(p[0]), CF: engine.CF(p[1])}
			keyEnd := opHeader + int(binary.LittleEndian.Uint32(p[2:]))
			valueEnd := keyEnd + int(binary.LittleEndian.Uint32(p[6:]))
			op.Key = p[opHeader:keyEnd:keyEnd]
			op.Value = p[keyEnd:valueEnd:valueEnd]
			p = p[valueEnd:]
			if !yield(op) {
				return
			}
		}
	}
}

// recordSum returns a record's checksum, which covers everything except the four checksum bytes.
func recordSum(rec []byte) uint32 {
	return crc32.Update(crc32.Checksum(rec[:4], castagnoli), castagnoli, rec[recordHeader:])
}
