// Tests of the iterator that the conformance suite doesn't cover.

package badger_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
)

// Value returns nil only if the iterator is not on a pair.
func TestEmptyValueOfTheFirstPairIsNotNil(t *testing.T) {
	e, err := badger.Open(t.TempDir(), badger.Options{NoCompaction: true})
	require.NoError(t, err)
	defer e.Close()
	var batch engine.Batch
	batch.Put(engine.Default, []byte("a"), nil)
	require.NoError(t, e.Write(&batch, engine.Synced))
	snap, err := e.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	it, err := snap.Iterator(engine.Default, engine.IterOptions{})
	require.NoError(t, err)
	require.True(t, it.First())
	assert.Equal(t, []byte{}, it.Value())
}
