// The write buffer: small writes accumulate here and enter the memtable as one sorted batch.
//
// Each memtable insert searches a skip list, and most steps of that search miss the CPU cache. In a
// sorted batch, the search starts at the previous key, so the more keys a batch has, the less each
// one costs.

package pebble

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"tinykv/kv/engine"
)

// bufferBytes is the size at which the buffer is drained. A reader may have to wait for the drain,
// so it should take only a few milliseconds.
const bufferBytes = 1 << 20

// writeBuffer holds the Buffered writes that pebble has not seen yet. Every read and every sync
// drains it first, so it is invisible to callers.
type writeBuffer struct {
	mu    sync.Mutex // guards batch; drainBuffer holds it until pebble has made the batch visible
	batch engine.Batch
}

// addToBuffer adds a write to the buffer and drains the buffer if it is full.
func (e *Engine) addToBuffer(b *engine.Batch) error {
	e.buffer.mu.Lock()
	e.buffer.batch.Append(b)
	full := e.buffer.batch.Size() >= bufferBytes
	e.buffer.mu.Unlock()
	if full {
		return e.drainBuffer()
	}
	return nil
}

// drainBuffer passes all writes in the buffer to pebble as one atomic batch.
func (e *Engine) drainBuffer() error {
	e.buffer.mu.Lock()
	defer e.buffer.mu.Unlock()
	if err := e.commit(&e.buffer.batch, pebble.NoSync); err != nil {
		return err
	}
	e.buffer.batch.Reset()
	return nil
}
