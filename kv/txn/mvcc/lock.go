// Lock: the record of an in-flight transaction.
//
//	kind │ primary │ start timestamp │ TTL │ fields
//
// The first four parts are always present. Each field is optional and starts with its letter:
//
//	'v' short value             'c' minimal commit timestamp
//	'f' for-update timestamp    'a' secondaries of an async commit
//	't' size                    'l' last change
//
// The format is TiKV's (components/txn_types/src/lock.rs), minus the fields for features we don't
// have.

package mvcc

import (
	"encoding/binary"
	"errors"

	"tinykv/kv/engine"
)

// Lock indicates that a transaction is about to commit a key. In the meantime, other transactions
// can't write the key, and readers with a timestamp above StartTS can't yet tell what to read. The
// lock on the primary determines the transaction's outcome (Percolator §2.2).
type Lock struct {
	Kind    Kind
	Primary []byte // a user key
	StartTS uint64 // identifies the transaction

	// TTL is in milliseconds, measured from the physical part of StartTS. Once it expires, others
	// may roll the transaction back.
	TTL uint64

	// ShortValue is the value to put, or nil if the value is in the default column family. An empty
	// value is not nil.
	ShortValue []byte

	ForUpdateTS uint64 // the key had no newer version at this timestamp; 0 in an optimistic transaction
	// TxnSize is the number of keys the transaction locks in this region. It is a hint for clients
	// that resolve its locks.
	TxnSize     uint64
	MinCommitTS uint64     // the transaction must not commit below this; 0 means no limit
	LastChange  LastChange // for the write record that replaces a KindLock lock

	// With AsyncCommit, the transaction is committed as soon as all of its keys are locked. In that
	// case, the primary's lock lists the other keys.
	AsyncCommit bool
	Secondaries [][]byte // user keys
}

// PutLock adds a key's lock to a batch.
func PutLock(b *engine.Batch, key Key, lock Lock) {
	b.Take(engine.Op{Kind: engine.OpPut, CF: engine.Lock, Key: key, Value: encodeLock(lock)})
}

// DeleteLock adds the deletion of a key's lock to a batch.
func DeleteLock(b *engine.Batch, key Key) {
	b.Take(engine.Op{Kind: engine.OpDelete, CF: engine.Lock, Key: key})
}

// Lock returns the lock on a key, or nil if there is none. Errors: any error from the snapshot,
// engine.ErrCorrupt.
func (r *Reader) Lock(key Key) (*Lock, error) {
	stored, err := r.snapshot.Get(engine.Lock, key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return decodeLock(stored)
}

func encodeLock(l Lock) []byte {
	const roomForNumbers = 64 // an estimate
	b := make([]byte, 0, roomForNumbers+len(l.Primary)+len(l.ShortValue))
	b = append(b, byte(l.Kind))
	b = appendBytes(b, l.Primary)
	b = binary.AppendUvarint(b, l.StartTS)
	b = binary.AppendUvarint(b, l.TTL)
	b = appendShortValue(b, l.ShortValue)
	b = appendTimestamp(b, fieldForUpdateTS, l.ForUpdateTS)
	b = appendTimestamp(b, fieldTxnSize, l.TxnSize)
	b = appendTimestamp(b, fieldMinCommitTS, l.MinCommitTS)
	if l.AsyncCommit {
		b = append(b, fieldAsyncCommit)
		b = binary.AppendUvarint(b, uint64(len(l.Secondaries)))
		for _, key := range l.Secondaries {
			b = appendBytes(b, key)
		}
	}
	return appendLastChange(b, l.LastChange)
}

// decodeLock decodes a lock record into newly allocated memory. Error: engine.ErrCorrupt.
func decodeLock(stored []byte) (*Lock, error) {
	d := &decoder{rest: stored}
	l := &Lock{Kind: Kind(d.byte()), Primary: d.bytes(), StartTS: d.uvarint(), TTL: d.uvarint()}
	isKindOfLock := l.Kind.changes() || l.Kind == KindLock || l.Kind == KindPessimistic
	if !isKindOfLock {
		d.corrupt = true
	}
	for d.more() {
		switch d.byte() {
		case fieldShortValue:
			length := d.byte()
			l.ShortValue = d.take(int64(length))
		case fieldForUpdateTS:
			l.ForUpdateTS = d.uint64()
		case fieldTxnSize:
			l.TxnSize = d.uint64()
		case fieldMinCommitTS:
			l.MinCommitTS = d.uint64()
		case fieldAsyncCommit:
			l.AsyncCommit = true
			for n := d.uvarint(); n > 0 && !d.corrupt; n-- {
				l.Secondaries = append(l.Secondaries, d.bytes())
			}
		case fieldLastChange:
			l.LastChange = d.lastChange()
		default:
			d.corrupt = true
		}
	}
	if err := d.err("lock", stored); err != nil {
		return nil, err
	}
	return l, nil
}
