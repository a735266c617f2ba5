package atomicfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWriteReplacesTheContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path+TempSuffix, []byte("left by a crash, and longer"), 0o644))
	for _, content := range []string{"first", "2", ""} {
		require.NoError(t, Write(vfs.Default, path, []byte(content)))
		got, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Equal(t, content, string(got))
		assert.NoFileExists(t, path+TempSuffix)
	}
}

func TestFailedWriteKeepsTheOldContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, Write(vfs.Default, path, []byte("old")))
	// Put a non-empty directory at the temporary file's path so that Write fails.
	require.NoError(t, os.MkdirAll(filepath.Join(path+TempSuffix, "below"), 0o755))
	require.Error(t, Write(vfs.Default, path, []byte("new")))
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, "old", string(got))
}
