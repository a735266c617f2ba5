// Iterators of each engine, on files in which one value is damaged.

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

// move is a move of an iterator, and the key at which it ends if nothing is damaged.
type move struct {
	do   func(engine.Iterator) bool
	want string
}

// walks visit the keys a, b, c and d. They seek again and turn.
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

// The read of each pair fails in turn. An iterator that went on would let a scan skip that pair.
func TestIteratorStaysStoppedAfterAFailedRead(t *testing.T) {
	forEach(t, func(t *testing.T, name string) { failEachRead(t, name, open.Options{}) })
	// Here the move succeeds, and Value fails.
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

// wantStop demands the right pairs until a read fails, and then no pair and the same error.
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

// valueOf returns a value that fills a block of its own. It can't be compressed, so the files hold
// it as it is.
func valueOf(key string) []byte {
	value := make([]byte, 20<<10)
	_, _ = rand.NewChaCha8([32]byte{key[0]}).Read(value) // it never fails
	return value
}

// writeTables creates a store that has the keys in its tables.
func writeTables(t *testing.T, name, dir string, opts open.Options, keys []string) {
	opts.Unlogged = true // so pebble flushes at once; badger flushes when it closes
	e, err := open.Open(name, dir, opts)
	require.NoError(t, err)
	var batch engine.Batch
	for _, key := range keys {
		batch.Put(engine.Default, []byte(key), valueOf(key))
	}
	require.NoError(t, e.Write(&batch, engine.Synced))
	require.NoError(t, e.Close())
}

// flipBitOf damages a value in each table or blob file that holds it. A compaction may have left
// an obsolete copy.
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
