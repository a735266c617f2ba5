// Datum: a single SQL value, and its encoding as a flag and a body.
//
//	flag  body
//	0     none: NULL
//	1, 2  a string: memcomparable, or its length as a varint and its bytes
//	3, 8  a signed integer: 8 bytes big-endian with the top bit flipped, or a varint
//	4, 9  an unsigned integer: 8 bytes big-endian, or a varint
//	5     a float: its bits big-endian; with the top bit flipped, or all bits if it is negative
//	6     a decimal (decimal.go)
//	7     a TIME in nanoseconds, like 3
//	10    JSON (json.go)
//	20    a vector: its length in 4 bytes little-endian, and 4 bytes for each element
//
// A line with two flags describes two forms, one per flag. Keys use the first form because its
// bytes sort in the same order as the values. That is also why bits are flipped: negative numbers
// must sort first. We read both forms and write the second.

package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/apd/v3"

	"tinykv/kv/txn/mvcc/memcomparable"
)

// Flag is the first byte of an encoded datum.
type Flag byte

// The flags, in the same order as the table at the top of this file. FlagGroups marks a
// memcomparable string, which is encoded in groups of 8 bytes.
const (
	FlagNull Flag = iota
	FlagGroups
	FlagBytes
	FlagInt
	FlagUint
	FlagFloat
	FlagDecimal
	FlagDuration
	FlagVarint
	FlagUvarint
	FlagJSON
	FlagVector Flag = 20
)

const signBit = 1 << 63

// ErrMalformed is returned for bytes that TiDB never writes.
var ErrMalformed = errors.New("malformed data")

func malformed(what string, b []byte) error { return fmt.Errorf("%w: %s %.40x", ErrMalformed, what, b) }

// Kind says which fields of a Datum hold its value. Several SQL types share a kind.
type Kind uint8

// The kinds. Each comment names the Datum fields that hold the value.
const (
	Null    Kind = iota
	Int          // Bits; also a TIME, in nanoseconds
	Uint         // Bits; also ENUM, SET, BIT, and dates (time.go)
	Float        // Bits
	Decimal      // Decimal; Bits is how many digits TiDB reserves before the point (decimal.go)
	String       // Bytes
	JSON         // Bytes, encoded
	Vector       // Bytes, encoded
)

// Datum is a value. The zero value is NULL.
type Datum struct {
	Kind    Kind
	Bits    uint64
	Bytes   []byte
	Decimal *apd.Decimal
}

// Row holds one datum per column.
type Row []Datum

// NewInt returns a signed integer.
func NewInt(i int64) Datum { return Datum{Kind: Int, Bits: uint64(i)} }

// NewUint returns an unsigned integer.
func NewUint(u uint64) Datum { return Datum{Kind: Uint, Bits: u} }

// NewFloat returns a float.
func NewFloat(f float64) Datum { return Datum{Kind: Float, Bits: math.Float64bits(f)} }

// NewString returns a string that shares memory with b.
func NewString(b []byte) Datum { return Datum{Kind: String, Bytes: b} }

// Int returns the value of an Int.
func (d Datum) Int() int64 { return int64(d.Bits) }

// Float returns the value of a Float.
func (d Datum) Float() float64 { return math.Float64frombits(d.Bits) }

// Clone returns a copy of r and the copy's approximate size in bytes. The copy has its own Bytes,
// so it doesn't retain the buffer that r was decoded from.
func (r Row) Clone() (clone Row, size int) {
	const datumBytes = 96 // roughly the size of a Datum plus the decimal it may point to
	clone = make(Row, len(r))
	for i, d := range r {
		d.Bytes = bytes.Clone(d.Bytes)
		clone[i] = d
		size += datumBytes + len(d.Bytes)
	}
	return clone, size
}

// Append appends the encoding of d to b.
func (d Datum) Append(b []byte) []byte {
	switch d.Kind {
	case Int:
		return binary.AppendVarint(append(b, byte(FlagVarint)), d.Int())
	case Uint:
		return binary.AppendUvarint(append(b, byte(FlagUvarint)), d.Bits)
	case Float:
		bits := d.Bits ^ signBit
		if d.Bits&signBit != 0 {
			bits = ^d.Bits
		}
		return binary.BigEndian.AppendUint64(append(b, byte(FlagFloat)), bits)
	case Decimal:
		return appendDecimal(append(b, byte(FlagDecimal)), d)
	case String:
		b = append(b, byte(FlagBytes))
		b = binary.AppendVarint(b, int64(len(d.Bytes)))
		return append(b, d.Bytes...)
	case JSON:
		return append(append(b, byte(FlagJSON)), d.Bytes...)
	case Vector:
		return append(append(b, byte(FlagVector)), d.Bytes...)
	}
	return append(b, byte(FlagNull))
}

// Decode returns the datum at the start of b and the remaining bytes. Error: ErrMalformed.
func Decode(b []byte) (d Datum, rest []byte, err error) {
	if len(b) == 0 {
		return Datum{}, nil, malformed("no datum", b)
	}
	return DecodeBody(Flag(b[0]), b[1:])
}

// DecodeBody is like Decode, but for a datum whose flag is known and omitted from b.
func DecodeBody(flag Flag, b []byte) (d Datum, rest []byte, err error) {
	size := -1 // the size of the body; stays negative if the body is malformed
	switch flag {
	case FlagNull:
		size = 0
	case FlagGroups:
		if s, rest, err := memcomparable.Decode(b); err == nil {
			return NewString(s), rest, nil
		}
	case FlagBytes:
		length, n := binary.Varint(b)
		fits := length >= 0 && length <= int64(len(b)-n)
		if n > 0 && fits {
			size = n + int(length)
			d = NewString(b[n:size])
		}
	case FlagInt, FlagDuration, FlagUint, FlagFloat:
		if len(b) >= 8 {
			d = decodeFixed(flag, binary.BigEndian.Uint64(b))
			size = 8
		}
	case FlagVarint:
		if i, n := binary.Varint(b); n > 0 {
			d, size = NewInt(i), n
		}
	case FlagUvarint:
		if u, n := binary.Uvarint(b); n > 0 {
			d, size = NewUint(u), n
		}
	case FlagDecimal:
		d, size = decodeDecimal(b)
	case FlagJSON:
		if n := jsonSize(b); n > 0 && n <= int64(len(b)) {
			d, size = Datum{Kind: JSON, Bytes: b[:n]}, int(n)
		}
	case FlagVector: // 4 bytes for the element count, then 4 bytes per element
		if len(b) >= 4 {
			if n := 4 + 4*int64(binary.LittleEndian.Uint32(b)); n <= int64(len(b)) {
				d, size = Datum{Kind: Vector, Bytes: b[:n]}, int(n)
			}
		}
	}
	if size < 0 {
		return Datum{}, nil, malformed(fmt.Sprintf("datum with flag %d:", flag), b)
	}
	return d, b[size:], nil
}

// decodeFixed decodes an 8-byte body. It restores the bits that the encoding flipped.
func decodeFixed(flag Flag, bits uint64) Datum {
	switch {
	case flag == FlagUint:
		return NewUint(bits)
	case flag != FlagFloat: // a signed integer or a TIME
		return Datum{Kind: Int, Bits: bits ^ signBit}
	case bits&signBit == 0: // a negative float
		return Datum{Kind: Float, Bits: ^bits}
	}
	return Datum{Kind: Float, Bits: bits ^ signBit}
}

// decodeAll appends all the datums in b to row.
func decodeAll(row Row, b []byte) (Row, error) {
	for len(b) > 0 {
		d, rest, err := Decode(b)
		if err != nil {
			return nil, err
		}
		row = append(row, d)
		b = rest
	}
	return row, nil
}
