// Tests for each engine's iterators on files with one corrupt value.

package open_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
)

// move is an iterator move and the key it lands on if nothing is corrupt.
type move struct {
	do   func(engine.Iterator) bool
	want string
}

// walks visit the keys a, b, c and d, with repeated seeks and changes of direction.
var walks = [][]move{
	{{engine.Iterator.First, "a"}, next("b"), prev("a"), seekGE("d"), prev("c"), next("d")},
	{{engine.Iterator.Last, "d"}, prev("c"), next("d"), seekLT("b", "a"), next("b"), prev("a")},
}

func next(want string) move { return move{engine.Iterator.Next, want} }
func prev(want string) move { return move{engine.Iterator.Prev, want} }

func seekGE(key string) move {
	return move{func(it engine.Iterator) bool { return it.SeekGE([]byte(key)) }, key}
}

func seekLT(key, want string) move {
	return move{func(it engine.Iterator) bool { return it.SeekLT([]byte(key)) }, want}
}

// The test makes the read of each pair fail in turn. If the iterator kept going, a scan could skip
// that pair.
func TestIteratorStaysStoppedAfterAFailedRead(t *testing.T) {
	forEach(t, func(t *testing.T, name string) { failEachRead(t, name, open.Options{}) })
	// Here the move succeeds but Value fails.
	t.Run("blob_files", func(t *testing.T) { failEachRead(t, "pebble", open.Options{SeparateValues: true}) })
}

func failEachRead(t *testing.T, name string, opts open.Options) {
	opts.Logger = slog.New(slog.DiscardHandler)
	keys := []string{"a", "b", "c", "d"}
	for _, damaged := range prerequisite.Size(keys[1:2], keys) {
		t.Run(damaged, func(t *testing.T) {
			dir := t.TempDir()
			writeTables(t, name, dir, opts, keys)
			flipBitOf(t, dir, valueOf(damaged))

			e, err := open.Open(name, dir, opts)
			require.NoError(t, err)
			snap, err := e.Snapshot()
			require.NoError(t, err)
			for i, walk := range walks {
				t.Run(fmt.Sprint("walk_", i), func(t *testing.T) { wantStop(t, snap, walk) })
			}
			require.NoError(t, snap.Close())
			require.NoError(t, e.Close())
		})
	}
}

// wantStop expects the correct pairs until a read fails, and after that no pairs and the same
// error.
func wantStop(t *testing.T, snap engine.Snapshot, walk []move) {
	it, err := snap.Iterator(engine.Default, engine.IterOptions{})
	require.NoError(t, err)
	for i, m := range walk {
		m.do(it)
		value := it.Value()
		if it.Err() != nil {
			break
		}
		require.Equal(t, m.want, string(it.Key()), "move %d", i)
		require.True(t, bytes.Equal(valueOf(m.want), value), "move %d: a wrong value, and no error", i)
	}
	for i, m := range walk {
		require.ErrorIs(t, it.Err(), engine.ErrCorrupt)
		require.Nil(t, it.Key(), "the key after the failure")
		require.False(t, m.do(it), "move %d after the failure", i)
	}
	require.ErrorIs(t, it.Close(), engine.ErrCorrupt)
}

// valueOf returns a value that fills its own block. It is incompressible, so the files store it
// verbatim.
func valueOf(key string) []byte {
	value := make([]byte, 20<<10)
	_, _ = rand.NewChaCha8([32]byte{key[0]}).Read(value) // never fails
	return value
}

// writeTables creates a store whose tables contain the keys.
func writeTables(t *testing.T, name, dir string, opts open.Options, keys []string) {
	opts.Unlogged = true // makes pebble flush immediately; badger flushes on close
	e, err := open.Open(name, dir, opts)
	require.NoError(t, err)
	var batch engine.Batch
	for _, key := range keys {
		batch.Put(engine.Default, []byte(key), valueOf(key))
	}
	require.NoError(t, e.Write(&batch, engine.Synced))
	require.NoError(t, e.Close())
}

// flipBitOf corrupts a value in every table or blob file that holds it, since a compaction may have
// left an obsolete copy.
func flipBitOf(t *testing.T, dir string, value []byte) {
	found := false
	for _, pattern := range []string{"*.sst", "*.blob"} {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		require.NoError(t, err)
		for _, file := range files {
			content, err := os.ReadFile(file)
			require.NoError(t, err)
			if at := bytes.Index(content, value); at >= 0 {
				content[at] ^= 1
				require.NoError(t, os.WriteFile(file, content, 0o644))
				found = true
			}
		}
	}
	require.True(t, found, "no file holds the value")
}
