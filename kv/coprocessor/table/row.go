// Rows. A row's value is in one of two formats. Format 1 is a list of datums that alternate between
// column ids and their values. Format 2 lets a reader find a column without decoding the others:
//
//	128 │ flags │ n       │ m       │ n ids of values │ m ids of NULLs │ where each value ends │ n values
//	              2 bytes   2 bytes   1 byte each       1 byte each      2 bytes each
//
// n is the number of columns that have a value, and m is the number that are NULL. If the "large"
// flag is set, ids and offsets take 4 bytes. Numbers are little-endian. An integer takes 1, 2, 4 or
// 8 bytes. A string is just its bytes. Any other value is stored as its datum's body.

package table

import (
	"encoding/binary"
	"slices"
)

const (
	// RowPrefixSize is the size of the part of a row's key before the handle: "t", the table id,
	// and "_r".
	RowPrefixSize = 1 + 8 + 2

	format2   = 128 // the first byte of a value in format 2
	flagLarge = 1
)

// RowDecoder decodes table rows.
type RowDecoder struct {
	Columns    []Column
	PrimaryKey []int64 // the column ids of a common handle, in key order

	row, handle, datums Row // buffers reused across calls to Decode
}

// Decode returns a datum for each column, valid until the next call. Error: ErrMalformed.
func (r *RowDecoder) Decode(key, value []byte) (Row, error) {
	const afterTableID = 1 + 8 // "t" and the table id
	if len(key) <= RowPrefixSize || key[0] != 't' || string(key[afterTableID:RowPrefixSize]) != "_r" {
		return nil, malformed("row key", key)
	}
	var stored storedRow
	var err error
	if len(value) > 0 && value[0] == format2 {
		stored, err = parseRow(value)
	} else {
		r.datums, err = decodeAll(r.datums[:0], value)
		stored.datums = r.datums
	}
	if err != nil {
		return nil, err
	}

	r.row, r.handle = r.row[:0], r.handle[:0]
	for i := range r.Columns {
		c := &r.Columns[i]
		d, found, err := stored.find(c.ID, c.Kind())
		if err != nil {
			return nil, err
		}
		if !found || c.Handle { // the handle always comes from the key
			d, err = r.absent(c, key)
			if err != nil {
				return nil, err
			}
		}
		r.row = append(r.row, c.fit(d))
	}
	return r.row, nil
}

// absent returns a column that is not in the row's value, because it is in the key or was added
// after the row was written.
func (r *RowDecoder) absent(c *Column, key []byte) (d Datum, err error) {
	position := slices.Index(r.PrimaryKey, c.ID)
	switch {
	case c.ID == PartitionColumn: // the table id in the key identifies the partition
		d, _, err = DecodeBody(FlagInt, key[1:])
	case position >= 0: // a column of the common handle, which is decoded once per row
		if len(r.handle) == 0 {
			r.handle, err = decodeAll(r.handle, key[RowPrefixSize:])
		}
		if position >= len(r.handle) {
			return Datum{}, malformed("common handle", key)
		}
		d = r.handle[position]
	case c.Handle || c.ID == HandleColumn:
		d, _, err = DecodeBody(FlagInt, key[RowPrefixSize:])
	default:
		d = c.Default
	}
	return d, err
}

// storedRow is a row's value. The zero value has no columns.
type storedRow struct {
	datums Row // only in format 1

	values             int // the number of non-NULL columns
	idSize, offsetSize int
	ids, offsets, data []byte
}

// parseRow locates the parts of a value in format 2.
func parseRow(b []byte) (storedRow, error) {
	const headerSize = 6
	if len(b) < headerSize {
		return storedRow{}, malformed("row", b)
	}
	r := storedRow{values: int(binary.LittleEndian.Uint16(b[2:])), idSize: 1, offsetSize: 2}
	if b[1]&flagLarge != 0 {
		r.idSize, r.offsetSize = 4, 4
	}
	nulls := int(binary.LittleEndian.Uint16(b[4:]))
	offsetsStart := headerSize + (r.values+nulls)*r.idSize
	dataStart := offsetsStart + r.values*r.offsetSize
	if len(b) < dataStart {
		return storedRow{}, malformed("row", b)
	}
	r.ids = b[headerSize:offsetsStart]
	r.offsets = b[offsetsStart:dataStart]
	r.data = b[dataStart:]
	return r, nil
}

// find returns a column's value, if the row has that column. Format 2 doesn't store types, so the
// caller specifies which kind of value to decode.
func (r *storedRow) find(id int64, kind Kind) (d Datum, found bool, err error) {
	// Format 1: ids and values alternate.
	for i := 0; i+1 < len(r.datums); i += 2 {
		if r.datums[i].Int() == id {
			return r.datums[i+1], true, nil
		}
	}

	// Format 2: the ids of the values come first, followed by the ids of the NULLs.
	for i := 0; i*r.idSize < len(r.ids); i++ {
		if int64(element(r.ids, i, r.idSize)) != id {
			continue
		}
		if i >= r.values { // the column is NULL
			return Datum{}, true, nil
		}
		// Each offset marks the end of one value and the start of the next.
		start := uint64(0)
		end := element(r.offsets, i, r.offsetSize)
		if i > 0 {
			start = element(r.offsets, i-1, r.offsetSize)
		}
		if start > end || end > uint64(len(r.data)) {
			return Datum{}, false, malformed("row offsets", r.offsets)
		}
		d, err = decodeValue(r.data[start:end], kind)
		return d, true, err
	}
	return Datum{}, false, nil
}

// element returns element i of a list of little-endian numbers, each size bytes long.
func element(list []byte, i, size int) (n uint64) {
	for j := range size {
		n |= uint64(list[i*size+j]) << (8 * j)
	}
	return n
}

var flagOfKind = [...]Flag{Float: FlagFloat, Decimal: FlagDecimal, JSON: FlagJSON, Vector: FlagVector}

// decodeValue decodes a column in format 2.
func decodeValue(b []byte, kind Kind) (Datum, error) {
	switch kind {
	case String:
		return NewString(b), nil
	case Int, Uint:
		switch len(b) {
		case 1, 2, 4, 8: // the valid sizes
		default:
			return Datum{}, malformed("integer", b)
		}
		bits := element(b, 0, len(b))
		if kind == Int {
			unused := 64 - 8*len(b)
			return NewInt(int64(bits<<unused) >> unused), nil // the shifts sign-extend the value
		}
		return NewUint(bits), nil
	}
	d, _, err := DecodeBody(flagOfKind[kind], b)
	return d, err
}
