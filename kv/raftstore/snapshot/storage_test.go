// Tests of the two Storage implementations: Directory and Memory.

package snapshot

import (
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// eachStorage runs a test against both implementations.
func eachStorage(t *testing.T, test func(*testing.T, Storage)) {
	t.Run("Directory", func(t *testing.T) {
		d, err := OpenDirectory(vfs.Default, filepath.Join(t.TempDir(), "snapshots"))
		require.NoError(t, err)
		test(t, d)
	})
	t.Run("Memory", func(t *testing.T) { test(t, NewMemory(random(1))) })
}

// create starts a file and writes content to it. The caller commits or discards the file.
func create(t *testing.T, s Storage, name, content string) Writer {
	t.Helper()
	w, err := s.Create(name)
	require.NoError(t, err)
	_, err = io.WriteString(w, content)
	require.NoError(t, err)
	return w
}

func read(t *testing.T, s Storage, name string) string {
	t.Helper()
	f, err := s.Open(name)
	require.NoError(t, err)
	defer f.Close()
	data, err := io.ReadAll(f)
	require.NoError(t, err)
	return string(data)
}

// assertList asserts that the committed files in s are exactly want.
func assertList(t *testing.T, s Storage, want ...string) {
	t.Helper()
	names, err := s.List()
	require.NoError(t, err)
	assert.Equal(t, want, append([]string(nil), names...)) // the append turns an empty list into nil
}

func TestCommitMakesFileVisible(t *testing.T) {
	eachStorage(t, func(t *testing.T, s Storage) {
		b := create(t, s, "b", "2")
		a := create(t, s, "a", "1")
		discarded := create(t, s, "c", "3")
		assertList(t, s)
		_, err := s.Open("a")
		assert.ErrorIs(t, err, fs.ErrNotExist)
		require.NoError(t, a.Commit())
		require.NoError(t, b.Commit())
		require.NoError(t, discarded.Discard())
		assertList(t, s, "a", "b")
		assert.Equal(t, "1", read(t, s, "a"))
		require.NoError(t, s.Remove("a"))
		require.NoError(t, s.Remove("a"), "a second Remove")
		assertList(t, s, "b")
	})
}

func TestNamesAreUnique(t *testing.T) {
	eachStorage(t, func(t *testing.T, s Storage) {
		w := create(t, s, "x", "first")
		_, err := s.Create("x")
		assert.ErrorIs(t, err, fs.ErrExist, "before the commit")
		require.NoError(t, w.Commit())
		_, err = s.Create("x")
		assert.ErrorIs(t, err, fs.ErrExist, "after the commit")
		require.NoError(t, s.Remove("x"))
		require.NoError(t, create(t, s, "x", "second").Discard())
		require.NoError(t, create(t, s, "x", "third").Commit())
		assert.Equal(t, "third", read(t, s, "x"))
	})
}

func TestInvalidNamesAreRefused(t *testing.T) {
	names := []string{
		"", ".", "..", "../x", "a/b", "/x", `a\b`, "x.tmp", "X", "ä", "a b", "a\x00",
		strings.Repeat("x", maxNameBytes+1),
	}
	eachStorage(t, func(t *testing.T, s Storage) {
		for _, name := range names {
			_, err := s.Create(name)
			assert.ErrorIs(t, err, ErrInvalidName, "Create(%q)", name)
			_, err = s.Open(name)
			assert.ErrorIs(t, err, ErrInvalidName, "Open(%q)", name)
			assert.ErrorIs(t, s.Remove(name), ErrInvalidName, "Remove(%q)", name)
		}
	})
}

// TestReceiverLimitsDuplicates sends the same header to maxDuplicates receivers. Each one starts a
// file with a unique name. The next receiver can't find a free name.
func TestReceiverLimitsDuplicates(t *testing.T) {
	h := testHeader(keyRange("", ""))
	const most = math.MaxUint64 // gives the longest possible file name, which must still be valid
	h.RegionID = most
	h.Region.ID = most
	h.To.ID = most
	h.Term = most
	h.Position.Index = most
	encoded, err := EncodeHeader(h)
	require.NoError(t, err)
	storage := NewMemory(random(1))
	for range maxDuplicates {
		_, err := NewReceiver(storage, expected()).Accept(newChunk(kindHeader, 0, encoded))
		require.NoError(t, err)
	}
	_, err = NewReceiver(storage, expected()).Accept(newChunk(kindHeader, 0, encoded))
	assert.ErrorIs(t, err, fs.ErrExist)
}

func TestOpenDirectoryRemovesTemporaryFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "snapshots")
	d, err := OpenDirectory(vfs.Default, path)
	require.NoError(t, err)
	require.NoError(t, create(t, d, "committed", "1").Commit())
	create(t, d, "unfinished", "2")
	require.NoError(t, os.WriteFile(filepath.Join(path, "README"), nil, 0o644))

	d, err = OpenDirectory(vfs.Default, path)
	require.NoError(t, err)
	assertList(t, d, "committed")
	entries, err := os.ReadDir(path)
	require.NoError(t, err)
	assert.Len(t, entries, 2) // "committed" and "README"
}

// TestCrashMayRestoreRemovedFile crashes after a Remove, using 20 seeds. The file must reappear for
// some seeds, but not all.
func TestCrashMayRestoreRemovedFile(t *testing.T) {
	restored := 0
	for seed := range uint64(20) {
		m := NewMemory(random(seed))
		require.NoError(t, create(t, m, "x", "1").Commit())
		require.NoError(t, m.Remove("x"))
		m.Crash()
		names, err := m.List()
		require.NoError(t, err)
		restored += len(names)
	}
	assert.Greater(t, restored, 0)
	assert.Less(t, restored, 20)
}
