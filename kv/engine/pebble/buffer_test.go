// Tests for the write buffer.

package pebble

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

// withBuffer returns an engine that has a write buffer, and a function that writes one pair to it.
func withBuffer(t *testing.T) (e *Engine, put func(key string, value []byte)) {
	t.Helper()
	e, err := Open("store", Options{FS: vfs.NewMem(), Unlogged: true, WriteBuffer: true})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, e.Close()) })
	return e, func(key string, value []byte) {
		var b engine.Batch
		b.Put(engine.Default, []byte(key), value)
		require.NoError(t, e.Write(&b, engine.Buffered))
	}
}

// The test writes one key 100 times. Pebble receives nothing until a read drains the buffer, and
// then receives fewer bytes than 100 writes would take. WAL.BytesIn counts the bytes in the batches
// pebble has received, even though this engine has no log.
func TestOnlyTheLastWriteOfAKeyLeavesTheBuffer(t *testing.T) {
	e, put := withBuffer(t)
	for i := range byte(100) {
		put("applied", []byte{i})
	}
	assert.Zero(t, e.db.Metrics().WAL.BytesIn, "bytes written to pebble before a read")

	snap, err := e.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	value, err := snap.Get(engine.Default, []byte("applied"))
	require.NoError(t, err)
	assert.Equal(t, []byte{99}, value)
	assert.Less(t, e.db.Metrics().WAL.BytesIn, uint64(100), "bytes written to pebble after it")
}

func TestFullBufferIsDrainedWithoutARead(t *testing.T) {
	e, put := withBuffer(t)
	for range 100 {
		put("k", make([]byte, bufferBytes/10))
		require.Less(t, e.buffer.batch.Size(), bufferBytes)
	}
}
