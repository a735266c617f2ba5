package jsonfile_test

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/jsonfile"
)

func TestReadReturnsWhatWasWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "deep", "below", "value.json")

	// Reading a missing file leaves the value unchanged.
	got := map[string]int{"kept": 1}
	found, err := jsonfile.Read(path, &got)
	assert.False(t, found)
	require.NoError(t, err)
	assert.Equal(t, 1, got["kept"])

	for _, want := range []map[string]int{{"a": 1}, {"b": 2, "ü\n": -3}} {
		require.NoError(t, jsonfile.Write(path, want))
		got = nil
		found, err := jsonfile.Read(path, &got)
		require.True(t, found)
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}

	// No temporary file is left behind.
	entries, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	assert.Len(t, entries, 1)
}

func TestFailedWriteKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "value.json")
	const torn = `{"a": 1`
	require.NoError(t, os.WriteFile(path, []byte(torn), 0o644))
	var got map[string]int
	found, err := jsonfile.Read(path, &got)
	require.True(t, found)
	assert.Error(t, err)

	assert.Error(t, jsonfile.Write(path, func() {}), "JSON can't hold a function")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, torn, string(text))
}

func TestConcurrentChangesAreAllKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "below", "count.json")
	increment := func() error {
		count := 0
		if _, err := jsonfile.Read(path, &count); err != nil {
			return err
		}
		return jsonfile.Write(path, count+1)
	}
	const writers = 20
	var group sync.WaitGroup
	for range writers {
		group.Go(func() { assert.NoError(t, jsonfile.Locked(path, increment)) })
	}
	group.Wait()

	count := 0
	_, err := jsonfile.Read(path, &count)
	require.NoError(t, err)
	assert.Equal(t, writers, count)
}
