//go:build unix

package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLockIsExclusiveUntilReleased(t *testing.T) {
	dir := t.TempDir()
	unlock, err := Lock(dir)
	require.NoError(t, err)
	_, err = Lock(dir)
	require.ErrorIs(t, err, ErrInUse)

	require.NoError(t, unlock())
	unlock, err = Lock(dir)
	require.NoError(t, err)
	assert.NoError(t, unlock())
}

// A lock on a removed directory wouldn't exclude the store that created its replacement.
func TestLockRejectsAReplacedDirectory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.Mkdir(path, 0o755))
	removed, err := os.Open(path)
	require.NoError(t, err)
	defer removed.Close()
	require.NoError(t, os.Remove(path))
	require.NoError(t, os.Mkdir(path, 0o755))

	assert.ErrorIs(t, flock(removed), ErrInUse)
}
