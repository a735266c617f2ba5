// What lock and write records have in common: kinds, short values, the last change, and how fields
// are encoded.

package mvcc

import (
	"encoding/binary"
	"fmt"

	"tinykv/kv/engine"
)

// Kind is what a transaction does, or did, to a key. TiKV's records use the same values.
type Kind byte

// Record kinds.
const (
	KindPut         Kind = 'P' // sets the key to a value
	KindDelete      Kind = 'D' // removes the key
	KindLock        Kind = 'L' // changes nothing, but conflicts with other transactions
	KindPessimistic Kind = 'S' // only in locks: the transaction will decide later what to do with the key
	KindRollback    Kind = 'R' // only in write records: the transaction was rolled back
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case KindPut:
		return "put"
	case KindDelete:
		return "delete"
	case KindLock:
		return "lock"
	case KindPessimistic:
		return "pessimistic lock"
	case KindRollback:
		return "rollback"
	}
	return fmt.Sprintf("Kind(%#x)", byte(k))
}

// changes reports whether a committed record of this kind changes what readers see.
func (k Kind) changes() bool { return k == KindPut || k == KindDelete }

// MaxShortValue is the maximum length, in bytes, of a value stored in lock and write records.
// Longer values go in the default column family and cost readers an extra read.
const MaxShortValue = 255

// LastChange points to the newest put or delete below a record. Readers use it to skip records that
// change nothing: a key that many transactions lock or fail to write accumulates thousands of them.
// The zero value means "unknown", in which case readers step through the records. Garbage
// collection may have removed the version that a LastChange points to.
type LastChange struct {
	CommitTS uint64 // 0 with Records > 0 means there is no put or delete below the record
	Records  uint64 // roughly how many records away the change is; 0 means the LastChange is unknown
}

// known reports whether the last change is known.
func (c LastChange) known() bool { return c.Records > 0 }

// Fields after the fixed part of a record begin with one of these bytes.
const (
	fieldShortValue         = 'v'
	fieldForUpdateTS        = 'f'
	fieldTxnSize            = 't'
	fieldMinCommitTS        = 'c'
	fieldAsyncCommit        = 'a'
	fieldLastChange         = 'l'
	fieldOverlappedRollback = 'R'
)

// appendShortValue appends a value of at most MaxShortValue bytes, unless it is nil.
func appendShortValue(b, value []byte) []byte {
	if value == nil {
		return b
	}
	return append(append(b, fieldShortValue, byte(len(value))), value...)
}

// appendTimestamp appends a field whose value is an eight-byte number, usually a timestamp. If the
// number is 0, it appends nothing.
func appendTimestamp(b []byte, field byte, ts uint64) []byte {
	if ts == 0 {
		return b
	}
	return binary.BigEndian.AppendUint64(append(b, field), ts)
}

func appendLastChange(b []byte, c LastChange) []byte {
	if !c.known() {
		return b
	}
	b = append(b, fieldLastChange)
	b = binary.BigEndian.AppendUint64(b, c.CommitTS)
	return binary.AppendUvarint(b, c.Records)
}

// appendBytes appends a length followed by the bytes. The length is a signed varint, as in TiKV.
func appendBytes(b, bytes []byte) []byte {
	return append(binary.AppendVarint(b, int64(len(bytes))), bytes...)
}

// decoder reads a record from the start. After the first error, it returns zero values and corrupt
// is true.
type decoder struct {
	rest    []byte
	corrupt bool
}

func (d *decoder) more() bool { return !d.corrupt && len(d.rest) > 0 }

// take returns a copy of the next n bytes.
func (d *decoder) take(n int64) []byte {
	if d.corrupt || n < 0 || n > int64(len(d.rest)) {
		d.corrupt = true
		return nil
	}
	taken := append([]byte{}, d.rest[:n]...)
	d.rest = d.rest[n:]
	return taken
}

func (d *decoder) byte() byte {
	if !d.more() {
		d.corrupt = true
		return 0
	}
	first := d.rest[0]
	d.rest = d.rest[1:]
	return first
}

func (d *decoder) uint64() uint64 {
	if d.corrupt || len(d.rest) < 8 {
		d.corrupt = true
		return 0
	}
	n := binary.BigEndian.Uint64(d.rest)
	d.rest = d.rest[8:]
	return n
}

func (d *decoder) uvarint() uint64 {
	n, size := binary.Uvarint(d.rest)
	if d.corrupt || size <= 0 {
		d.corrupt = true
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// bytes reads what appendBytes wrote.
func (d *decoder) bytes() []byte {
	n, size := binary.Varint(d.rest)
	if d.corrupt || size <= 0 {
		d.corrupt = true
		return nil
	}
	d.rest = d.rest[size:]
	return d.take(n)
}

func (d *decoder) lastChange() LastChange {
	return LastChange{CommitTS: d.uint64(), Records: d.uvarint()}
}

// err returns ErrCorrupt if decoding failed, and nil otherwise. record is "lock" or "write". The
// message shows the first bytes of stored.
func (d *decoder) err(record string, stored []byte) error {
	if !d.corrupt {
		return nil
	}
	return fmt.Errorf("%w: %s record %x", engine.ErrCorrupt, record, stored[:min(len(stored), 64)])
}
