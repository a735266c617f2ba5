// The engine: write and close.

package badger

import (
	"fmt"

	"github.com/Connor1996/badger"

	"tinykv/kv/engine"
	"tinykv/kv/engine/internal/gate"
)

// Engine implements engine.Engine on top of a badger store.
type Engine struct {
	dir   string
	db    *badger.DB
	fatal func(error) // Options.Fatal
	gate  gate.Gate   // counts in-flight calls and open snapshots so that Close can wait for them
	group group       // combines concurrent writes into one commit

	sequence uint64 // the last transaction's number; used only by the committing goroutine
}

var _ engine.Engine = (*Engine)(nil)

// Write implements engine.Engine. Concurrent writes share a transaction and its sync. Buffered
// writes are synced too, because a crash can tear an unsynced badger transaction.
func (e *Engine) Write(b *engine.Batch, _ engine.Durability) error {
	if err := e.gate.Enter(); err != nil {
		return err
	}
	defer e.gate.Leave()
	if err := b.Check(); err != nil {
		return err
	}
	if b.Len() == 0 {
		return nil // earlier writes are already synced
	}
	if err := e.group.do(b, e.commit); err != nil {
		return fmt.Errorf("write a batch to %s: %w", e.dir, err)
	}
	return nil
}

// Close implements engine.Engine.
func (e *Engine) Close() error {
	if err := e.gate.Shut(); err != nil {
		return err
	}
	if err := e.db.Close(); err != nil {
		return fmt.Errorf("close %s: %w", e.dir, err)
	}
	return nil
}
