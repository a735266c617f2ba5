// TiDB's binary JSON encoding: a type byte followed by a body. We decode only scalars. For other
// values, we need only the size in order to find the next datum. Numbers are little-endian.

package table

import "encoding/binary"

// The types and their bodies.
const (
	jsonObject   = 0x01 // the element count (4 bytes), the body size (4), then the rest
	jsonArray    = 0x03 // same as above
	jsonLiteral  = 0x04 // 0 for null, 1 for true, 2 for false
	jsonInt      = 0x09 // 8 bytes
	jsonUint     = 0x0a // 8 bytes
	jsonFloat    = 0x0b // 8 bytes
	jsonString   = 0x0c // the length as an unsigned varint, then the bytes
	jsonOpaque   = 0x0d // a SQL type (1 byte), then the same as a string
	jsonDate     = 0x0e // 8 bytes, as are the next two types, DATETIME and TIMESTAMP
	jsonDuration = 0x11 // 12 bytes
)

// jsonSize returns the size of the value at the start of b, including its type byte, or 0 if the
// header is malformed. The size comes from the header, so it may exceed len(b).
func jsonSize(b []byte) int64 {
	if len(b) < 2 {
		return 0
	}
	switch b[0] {
	case jsonObject, jsonArray:
		const headerBytes = 8 // the count and the size
		if len(b) > headerBytes {
			bodySize := binary.LittleEndian.Uint32(b[1+4:]) // after the type byte and the count
			return 1 + max(headerBytes, int64(bodySize))
		}
	case jsonLiteral:
		return 1 + 1
	case jsonInt, jsonUint, jsonFloat, jsonDate, jsonDate + 1, jsonDate + 2:
		return 1 + 8
	case jsonDuration:
		return 1 + 12
	case jsonString, jsonOpaque:
		start := 1
		if b[0] == jsonOpaque {
			start++ // skip the SQL type
		}
		if length, n := binary.Uvarint(b[start:]); n > 0 && length <= uint64(len(b)) {
			return int64(start+n) + int64(length)
		}
	}
	return 0
}

// JSONScalar returns the number or string in a decoded JSON datum, or NULL if it holds neither. For
// JSON true and false, it returns the integers 1 and 0 and sets literal.
func (d Datum) JSONScalar() (scalar Datum, literal bool) {
	body := d.Bytes[1:]
	switch d.Bytes[0] {
	case jsonInt:
		return Datum{Kind: Int, Bits: binary.LittleEndian.Uint64(body)}, false
	case jsonUint:
		return Datum{Kind: Uint, Bits: binary.LittleEndian.Uint64(body)}, false
	case jsonFloat:
		return Datum{Kind: Float, Bits: binary.LittleEndian.Uint64(body)}, false
	case jsonString:
		_, n := binary.Uvarint(body)
		return NewString(body[n:]), false
	case jsonLiteral:
		if body[0] != 0 {
			return NewInt(int64(body[0] & 1)), true // true is stored as 1, and false as 2
		}
	}
	return Datum{}, false
}
