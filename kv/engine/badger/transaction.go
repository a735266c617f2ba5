// The transaction and cursor types wrap badger's transaction and iterator and hide the defects
// listed in doc.go. Batches, snapshots and iterators use badger only through these two types. All
// keys in this file are encoded (see EncodeKey).

package badger

import (
	"bytes"

	"github.com/Connor1996/badger"

	"tinykv/kv/engine"
)

// transaction sees its own writes and the pairs committed before it began. Multiple goroutines may
// read from a read-only transaction concurrently.
type transaction struct {
	raw  *badger.Txn
	size int // an upper bound on the bytes that the writes take up in badger's log
}

// beginRead begins a read-only transaction.
func (e *Engine) beginRead() *transaction { return &transaction{raw: e.db.NewTransaction(false)} }

// beginWrite begins a read-write transaction.
func (e *Engine) beginWrite() *transaction { return &transaction{raw: e.db.NewTransaction(true)} }

// discard ends the transaction. All of its cursors must be closed first, and no method may be
// called afterwards.
func (t *transaction) discard() { t.raw.Discard() }

// put sets key to value when the transaction commits. It copies key and value.
func (t *transaction) put(key, value []byte) error {
	t.size += len(key) + len(value) + engine.OpOverhead
	return t.raw.Set(bytes.Clone(key), encodeValue(key, value))
}

// delete removes key when the transaction commits. It copies key. It may be called while a cursor
// is open.
func (t *transaction) delete(key []byte) error {
	t.size += len(key) + engine.OpOverhead
	return t.raw.Delete(bytes.Clone(key))
}

// get returns a copy of the value for key. The copy is never nil.
//
// Errors: engine.ErrNotFound, engine.ErrCorrupt.
func (t *transaction) get(key []byte) ([]byte, error) {
	// Use a cursor because badger's Txn.Get can miss a key: it takes the version from the newest
	// table that has the key, and finds nothing if that version is too new for the transaction.
	c := t.forwardCursor()
	defer c.close()
	c.seek(key)
	if !c.valid() || !bytes.Equal(c.key(), key) {
		return nil, engine.ErrNotFound
	}
	value, err := c.value()
	if err != nil {
		return nil, err
	}
	return append([]byte{}, value...), nil
}

// cursor iterates over all keys in a transaction, in one direction. It is unaware of column
// families and bounds. Call seek first and close when done.
type cursor struct{ raw *badger.Iterator }

// forwardCursor returns a cursor that moves in ascending key order.
func (t *transaction) forwardCursor() *cursor {
	// Given a StartKey or an EndKey, badger panics if the transaction has written anything.
	return &cursor{t.raw.NewIterator(badger.IteratorOptions{})}
}

// reverseCursor returns a cursor that moves in descending key order.
func (t *transaction) reverseCursor() *cursor {
	return &cursor{t.raw.NewIterator(badger.IteratorOptions{Reverse: true})}
}

// seek moves a forward cursor to the first key >= key, and a reverse cursor to the last key <= key.
func (c *cursor) seek(key []byte) { c.raw.Seek(key) }

// valid reports whether the cursor is on a pair. next, key and value may be called only if it is.
func (c *cursor) valid() bool { return c.raw.Valid() }

// next advances the cursor by one pair in its direction.
func (c *cursor) next() { c.raw.Next() }

// key returns the current key. The slice is valid until the cursor moves and must not be modified.
func (c *cursor) key() []byte { return c.raw.Item().Key() }

// value returns the current value. The slice is valid until the cursor moves and must not be
// modified.
//
// Error: engine.ErrCorrupt.
func (c *cursor) value() ([]byte, error) {
	stored, err := c.raw.Item().Value()
	if err != nil {
		return nil, err
	}
	return decodeValue(c.key(), stored)
}

// close releases the cursor.
func (c *cursor) close() { c.raw.Close() }
