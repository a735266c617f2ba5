// Tests for crash recovery. Each test copies the files of an open engine, damages the copy as a
// crash might, and then opens it and writes to it.

package badger_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/badger"
)

// crashed opens the engine in dir and writes each key in a synced batch. Each value is its key
// repeated 1000 times. crashed returns a copy of dir taken before Close, as a killed process would
// leave it.
func crashed(t *testing.T, dir string, keys ...string) (image string) {
	t.Helper()
	e, err := badger.Open(dir, badger.Options{NoCompaction: true})
	require.NoError(t, err)
	for _, key := range keys {
		var b engine.Batch
		b.Put(engine.Default, []byte(key), []byte(strings.Repeat(key, 1000)))
		require.NoError(t, e.Write(&b, engine.Synced))
	}
	image = filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.CopyFS(image, os.DirFS(dir)))
	require.NoError(t, e.Close())
	return image
}

// wantKeys checks that the engine in dir has exactly the given keys, with the values written by the
// crashed helper.
func wantKeys(t *testing.T, dir string, want ...string) {
	t.Helper()
	e, err := badger.Open(dir, badger.Options{NoCompaction: true})
	require.NoError(t, err)
	s, err := e.Snapshot()
	require.NoError(t, err)
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	require.NoError(t, err)
	var got []string
	for ok := it.First(); ok; ok = it.Next() {
		got = append(got, string(it.Key()))
		assert.Equal(t, strings.Repeat(string(it.Key()), 1000), string(it.Value()))
	}
	assert.NoError(t, it.Close())
	assert.Equal(t, want, got)
	assert.NoError(t, s.Close())
	assert.NoError(t, e.Close())
}

// newestLog returns the path of the newest file in badger's value log, which is its write-ahead
// log.
func newestLog(t *testing.T, dir string) string {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
	require.NoError(t, err)
	require.NotEmpty(t, logs)
	return slices.Max(logs)
}

// A new store creates its log file and allocates 16 MiB for it. Each case resets the file to a
// state that a crash during these steps could leave. The store must still open and work.
func TestCrashWhileTheStoreIsMade(t *testing.T) {
	for name, undo := range map[string]func(log string) error{
		"no log":         os.Remove,
		"empty log":      func(log string) error { return os.Truncate(log, 0) },
		"half allocated": func(log string) error { return os.Truncate(log, 5<<20) },
	} {
		t.Run(name, func(t *testing.T) {
			image := crashed(t, t.TempDir())
			require.NoError(t, undo(newestLog(t, image)))
			wantKeys(t, crashed(t, image, "a", "b"), "a", "b")
		})
	}
}

// TestTornWriteIsDropped zeroes the last bytes of the transaction that writes b. The next process
// must drop b and overwrite it with c.
func TestTornWriteIsDropped(t *testing.T) {
	image := crashed(t, t.TempDir(), "a", "b")
	log := newestLog(t, image)
	content, err := os.ReadFile(log)
	require.NoError(t, err)
	end := len(strings.TrimRight(string(content), "\x00")) // the unused part of the file is all zeros
	clear(content[end-10:])
	require.NoError(t, os.WriteFile(log, content, 0o644))
	wantKeys(t, crashed(t, image, "c"), "a", "c")
}
