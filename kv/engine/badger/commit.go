// Committing. Badger's Commit returns nil even if writing or syncing its log failed, but in that
// case the entries can't be read. Each transaction therefore also writes the next sequence number
// under an extra key, and commit reads it back before acknowledging the write.

package badger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/Connor1996/badger"

	"tinykv/kv/engine"
)

// sequenceKey holds the last transaction's number. It sorts after all column families, so badger
// stores it last in a transaction. If it can be read, so can the rest of the transaction.
var sequenceKey = []byte{0xff}

var errLostCommit = errors.New("badger could not write or sync its log")

// commit writes batches as one transaction and returns once it is durable. Only one goroutine may
// call it at a time. If it returns an error, nothing was written. If the disk fails, commit calls
// e.fatal, which doesn't return.
func (e *Engine) commit(batches []*engine.Batch) error {
	txn := e.beginWrite()
	if err := e.stage(txn, batches); err != nil {
		txn.discard()
		return err
	}
	if err := txn.raw.Commit(); err != nil {
		e.fatal(err)
	}
	if got, err := readSequence(e.db); err != nil || got != e.sequence+1 {
		e.fatal(errors.Join(errLostCommit, err))
	}
	e.sequence++
	return nil
}

// stage adds batches and the sequence number to txn.
func (e *Engine) stage(txn *transaction, batches []*engine.Batch) error {
	for _, b := range batches {
		if err := stageBatch(txn, b); err != nil {
			return err
		}
	}
	// Each range is limited on its own, but a batch may have several, and puts as well.
	if txn.size > maxTransactionBytes {
		return fmt.Errorf("%w: the batch's ranges have too many keys in total; delete them in parts",
			engine.ErrTooLarge)
	}
	return txn.raw.Set(bytes.Clone(sequenceKey), binary.BigEndian.AppendUint64(nil, e.sequence+1))
}

// readSequence returns the number of the store's last transaction, or 0 if the store is empty.
func readSequence(db *badger.DB) (uint64, error) {
	txn := db.NewTransaction(false) // read-only
	defer txn.Discard()
	// Badger's Get can miss a key that was overwritten after the transaction began (see
	// transaction.get). No write runs concurrently with this function, so Get is safe here.
	item, err := txn.Get(sequenceKey)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	value, err := item.Value()
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%w: the sequence number has %d bytes", engine.ErrCorrupt, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}
