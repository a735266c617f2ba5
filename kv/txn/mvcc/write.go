// Write: the record of how a transaction ended.
//
//	kind │ start timestamp │ fields: v short value, R overlapped rollback, l last change
//
// The first two parts are always present. Each field is optional and starts with its letter.
//
// The format is TiKV's (components/txn_types/src/write.rs), minus the fields for features we don't
// have.

package mvcc

import (
	"encoding/binary"

	"tinykv/kv/engine"
)

// Write records how a transaction ended on a key. It is stored at the commit timestamp. A rollback
// is stored at the transaction's start timestamp, where it makes a late prewrite fail.
type Write struct {
	Kind    Kind
	StartTS uint64

	// ShortValue is the value of a put, or nil if the value is in the default column family. An
	// empty value is not nil.
	ShortValue []byte

	// OverlappedRollback indicates that another transaction, whose start timestamp equals this
	// record's commit timestamp, was rolled back. The two records would have the same key, so this
	// one represents both.
	OverlappedRollback bool

	LastChange LastChange // only if Kind is KindLock or KindRollback
}

// Version is a write record together with the timestamp it is stored at.
type Version struct {
	CommitTS uint64
	Write
}

// PutWrite adds a write record to a batch.
func PutWrite(b *engine.Batch, key Key, commitTS uint64, w Write) {
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Write, Key: key.At(commitTS), Value: encodeWrite(w)})
}

// DeleteWrite adds the deletion of a write record to a batch.
func DeleteWrite(b *engine.Batch, key Key, commitTS uint64) {
	b.Take(engine.Op{Kind: engine.OpDelete, CF: engine.Write, Key: key.At(commitTS)})
}

// PutValue adds a value longer than MaxShortValue to a batch. startTS is the transaction's start
// timestamp. The caller must not modify the value afterwards.
func PutValue(b *engine.Batch, key Key, startTS uint64, value []byte) {
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Default, Key: key.At(startTS), Value: value})
}

// DeleteValue adds the deletion of a long value to a batch.
func DeleteValue(b *engine.Batch, key Key, startTS uint64) {
	b.Take(engine.Op{Kind: engine.OpDelete, CF: engine.Default, Key: key.At(startTS)})
}

func encodeWrite(w Write) []byte {
	const roomForNumbers = 32 // an estimate
	b := make([]byte, 0, roomForNumbers+len(w.ShortValue))
	b = append(b, byte(w.Kind))
	b = binary.AppendUvarint(b, w.StartTS)
	b = appendShortValue(b, w.ShortValue)
	if w.OverlappedRollback {
		b = append(b, fieldOverlappedRollback)
	}
	return appendLastChange(b, w.LastChange)
}

// decodeWrite decodes a write record into newly allocated memory. Error: engine.ErrCorrupt.
func decodeWrite(stored []byte) (Write, error) {
	d := &decoder{rest: stored}
	w := Write{Kind: Kind(d.byte()), StartTS: d.uvarint()}
	isKindOfWrite := w.Kind.changes() || w.Kind == KindLock || w.Kind == KindRollback
	if !isKindOfWrite {
		d.corrupt = true
	}
	for d.more() {
		switch d.byte() {
		case fieldShortValue:
			length := d.byte()
			w.ShortValue = d.take(int64(length))
		case fieldOverlappedRollback:
			w.OverlappedRollback = true
		case fieldLastChange:
			w.LastChange = d.lastChange()
		default:
			d.corrupt = true
		}
	}
	return w, d.err("write", stored)
}
