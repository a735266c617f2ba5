// Index entries. The key contains the indexed columns. It also contains the handle, unless the
// entry is unique without it.
//
// A value of up to 9 bytes is either "0" or an integer handle (8 bytes, big-endian). A longer value
// has these parts:
//
//	size of the tail │ 125, 1 │ 127, size (2 bytes), common handle │ 126, partition │ restored data │ tail
//	                  └─────────────────────────── each is optional ───────────────────────────────┘
//
// A tail of 8 bytes or more begins with the integer handle. 125 marks indexes on tables with a
// common handle, and 126 marks global indexes, which cover all partitions.
//
// For a string column, the key holds only the sort key, which may be the same for 'a' and 'A '. The
// "restored data" holds the original strings as a row in format 2 (see row.go), so we can read an
// index in any collation without knowing the collation's weights.

package table

import (
	"bytes"
	"encoding/binary"
)

const (
	// IndexPrefixSize is the size of the part of an entry's key before the datums: "t", the table
	// id, "_i", and the index id.
	IndexPrefixSize = RowPrefixSize + 8

	maxShortValue    = 9
	markVersion      = 125
	markPartition    = 126
	markCommonHandle = 127
	maxPadding       = 1 << 16 // no VARCHAR is longer
)

// IndexDecoder decodes index entries.
type IndexDecoder struct {
	Columns []Column // the indexed columns, then the handle columns and PartitionColumn if requested

	row, datums Row // buffers reused across calls to Decode
}

// Decode returns a datum for each column, valid until the next call. Error: ErrMalformed.
func (x *IndexDecoder) Decode(key, value []byte) (Row, error) {
	const afterTableID = 1 + 8 // "t" and the table id
	if len(key) < IndexPrefixSize || key[0] != 't' || string(key[afterTableID:RowPrefixSize]) != "_i" {
		return nil, malformed("index entry key", key)
	}
	v, err := parseIndexValue(value)
	if err != nil {
		return nil, err
	}

	// Collect the indexed columns and then the handle in x.datums. The handle is either in the key,
	// after the columns, or in the value.
	if x.datums, err = decodeAll(x.datums[:0], key[IndexPrefixSize:]); err != nil {
		return nil, err
	}
	if x.datums, err = decodeAll(x.datums, v.commonHandle); err != nil {
		return nil, err
	}
	if len(v.intHandle) >= 8 {
		x.datums = append(x.datums, NewInt(int64(binary.BigEndian.Uint64(v.intHandle))))
	}
	if v.partition == nil {
		v.partition = key[1:] // the index is not global, so the key's table id identifies the partition
	}

	// Each column except PartitionColumn consumes the next datum.
	x.row = x.row[:0]
	datums := x.datums
	for i := range x.Columns {
		var d Datum
		c := &x.Columns[i]
		switch {
		case c.ID == PartitionColumn:
			d, _, err = DecodeBody(FlagInt, v.partition)
		case len(datums) == 0:
			err = malformed("index entry with too few columns", key)
		default:
			d, err = v.restore(c, datums[0])
			datums = datums[1:]
		}
		if err != nil {
			return nil, err
		}
		x.row = append(x.row, c.fit(d))
	}
	return x.row, nil
}

// indexValue holds the parts of an entry's value.
type indexValue struct {
	intHandle, commonHandle, partition []byte
	restored                           storedRow
	// countsSpaces is set if the value contains markVersion. In that case, for a collation that
	// Pads, the restored data holds only the number of trailing spaces. The rest of the string is
	// in the key.
	countsSpaces bool
}

// parseIndexValue splits a value into the parts shown at the top of this file.
func parseIndexValue(value []byte) (v indexValue, err error) {
	if len(value) <= maxShortValue {
		return indexValue{intHandle: value}, nil
	}
	tail := len(value) - int(value[0]) // where the tail begins
	if tail < 1 {
		return v, malformed("index entry value", value)
	}
	b := value[1:tail]
	v.intHandle = value[tail:]

	// Consume the optional parts from the front of b, in order.
	if len(b) >= 2 && b[0] == markVersion { // the mark and a version byte
		v.countsSpaces = true
		b = b[2:]
	}
	if len(b) >= 3 && b[0] == markCommonHandle { // the mark, a 2-byte size, and the handle
		if end := 3 + int(binary.BigEndian.Uint16(b[1:])); end <= len(b) {
			v.commonHandle, b = b[3:end], b[end:]
		}
	}
	if len(b) >= 9 && b[0] == markPartition { // the mark and an 8-byte id
		v.partition, b = b[1:9], b[9:]
	}
	switch {
	case len(b) == 0: // no restored data
	case b[0] == format2:
		v.restored, err = parseRow(b)
	default:
		err = malformed("index entry value", value)
	}
	return v, err
}

// restore returns the original value of column c. inKey is the column's datum from the key, which
// is just a sort key if the column is a string.
func (v *indexValue) restore(c *Column, inKey Datum) (Datum, error) {
	if inKey.Kind != String {
		return inKey, nil
	}
	kind := c.Kind()
	if v.countsSpaces && c.Collation.Pads() {
		kind = Uint // the restored data holds the number of trailing spaces, not the string
	}
	d, found, err := v.restored.find(c.ID, kind)
	switch {
	case err != nil || !found:
		return inKey, err
	case d.Kind != Uint: // the original string
		return d, nil
	case d.Bits > maxPadding:
		return Datum{}, malformed("number of trailing spaces", v.restored.data)
	}
	spaces := bytes.Repeat([]byte{' '}, int(d.Bits))
	return NewString(append(bytes.Clone(inKey.Bytes), spaces...)), nil
}
