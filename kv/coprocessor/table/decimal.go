// Decimals, in MySQL's binary format.
//
//	precision │ scale │ leftover digits │ words of nine digits … │ words of nine digits … │ leftover digits
//	 1 byte    1 byte  └──────── before the point ──────────────┘└──────────── after the point ────────────┘
//
// The precision is the total number of digits, and the scale is the number of digits after the
// point.
//
// Each group of digits (a word or the leftover digits) is a big-endian number, stored in just
// enough bytes for that many digits (groupBytes). In a negative decimal, all these bytes are
// inverted. Finally, the top bit of the first group is flipped, so that decimals of the same type
// sort by value.

package table

import (
	"strings"

	"github.com/cockroachdb/apd/v3"
)

const (
	// WordDigits is the number of digits in a word.
	WordDigits = 9
	// MaxWords is the size of a TiDB decimal in words. The digits before and after the point don't
	// share a word.
	MaxWords = 9
)

var (
	groupBytes = [...]int{0, 1, 1, 2, 2, 3, 3, 4, 4, 4} // indexed by the number of digits
	powersOf10 = [...]uint64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9}
)

// Words returns how many words are needed for that many digits.
func Words(digits int) int { return (digits + WordDigits - 1) / WordDigits }

// WholeDigits returns the number of digits before the point, excluding leading zeros.
func WholeDigits(d *apd.Decimal) int {
	if d.IsZero() {
		return 0
	}
	return max(0, int(d.NumDigits())+int(d.Exponent))
}

// NewDecimal returns a datum for a computed decimal, whose exponent must not be positive. The
// datum's Bits field is the number of digits before the point, rounded up to whole words, as in
// TiDB.
func NewDecimal(d *apd.Decimal) Datum {
	words := max(1, Words(WholeDigits(d)))
	return Datum{Kind: Decimal, Decimal: d, Bits: uint64(words * WordDigits)}
}

// groups appends the number of digits in each group of a decimal to sizes. whole and scale are the
// digit counts before and after the point. For example, 10 and 4 yield 1, 9 and 4.
func groups(sizes []int, whole, scale int) []int {
	if whole%WordDigits > 0 {
		sizes = append(sizes, whole%WordDigits)
	}
	for range whole/WordDigits + scale/WordDigits {
		sizes = append(sizes, WordDigits)
	}
	if scale%WordDigits > 0 {
		sizes = append(sizes, scale%WordDigits)
	}
	return sizes
}

// decodeDecimal returns the decimal at the start of b and its size in bytes. The size is negative
// if b is malformed. The datum keeps its encoding in Bytes.
func decodeDecimal(b []byte) (d Datum, size int) {
	if len(b) < 3 { // the precision, the scale, and at least one byte of digits
		return Datum{}, -1
	}
	precision, scale := int(b[0]), int(b[1])
	if precision == 0 || precision < scale || precision > MaxWords*WordDigits {
		return Datum{}, -1
	}
	whole := precision - scale
	negative := b[2] < 0x80 // the flipped top bit is 0 in a negative decimal
	value := &apd.Decimal{Negative: negative, Exponent: int32(-scale)}

	// Each digit byte is XORed with invert and flip to undo the encoding.
	var invert byte
	if value.Negative {
		invert = 0xFF
	}
	flip := byte(0x80) // only for the first byte
	size = 2           // the bytes read so far
	reserved := whole  // the digits that TiDB reserves before the point
	var scratch apd.BigInt
	for _, digits := range groups(make([]int, 0, MaxWords+2), whole, scale) {
		if len(b) < size+groupBytes[digits] {
			return Datum{}, -1
		}
		var group uint64
		for range groupBytes[digits] {
			group = group<<8 | uint64(b[size]^invert^flip)
			size++
			flip = 0
		}
		if group >= powersOf10[digits] {
			return Datum{}, -1
		}
		leadingZeros := group == 0 && value.IsZero()
		if leadingZeros && reserved > 0 {
			reserved -= digits // TiDB drops leading all-zero groups
		}
		// Append the group's digits: Coeff = Coeff*10^digits + group.
		value.Coeff.Mul(&value.Coeff, scratch.SetUint64(powersOf10[digits]))
		value.Coeff.Add(&value.Coeff, scratch.SetUint64(group))
	}
	return Datum{Kind: Decimal, Decimal: value, Bits: uint64(reserved), Bytes: b[:size]}, size
}

// appendDecimal appends the encoding of the decimal d to b.
func appendDecimal(b []byte, d Datum) []byte {
	if d.Bytes != nil { // d was decoded and still has its encoding
		return append(b, d.Bytes...)
	}
	scale := int(-d.Decimal.Exponent)
	text := d.Decimal.Coeff.String()
	text = strings.Repeat("0", max(0, scale-len(text))) + text // 0.005 has the digits 005
	b = append(b, byte(len(text)), byte(scale))
	first := len(b)
	for _, digits := range groups(nil, len(text)-scale, scale) {
		var group uint32
		for _, c := range []byte(text[:digits]) {
			group = group*10 + uint32(c-'0')
		}
		if d.Decimal.Sign() < 0 {
			group = ^group
		}
		for i := groupBytes[digits] - 1; i >= 0; i-- {
			b = append(b, byte(group>>(8*i)))
		}
		text = text[digits:]
	}
	b[first] ^= 0x80
	return b
}
