package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBackupCommandsSayWhatIsWrongWithADirectory(t *testing.T) {
	t.Parallel()
	_, addr := serveStandalone(t, program, t.TempDir(), "pebble")
	require.NoError(t, connect(t, addr).Put(step(t), []byte("k"), []byte("v")))
	for _, command := range []string{"backup", "restore", "verify-backup"} {
		assertRefused(t, "not a directory of this machine", command, "s3://bucket/monday")
	}
	unwritable := t.TempDir() // permissions don't stop root, but a directory in the place of the lock does
	require.NoError(t, os.Mkdir(filepath.Join(unwritable, "LOCK"), 0o700))
	assertRefused(t, "cannot write to", "backup", unwritable, "--scheduler", addr)
}

func TestBackupIsVerifiedWithoutACluster(t *testing.T) {
	t.Parallel()
	store, addr := serveStandalone(t, program, t.TempDir(), "pebble")
	require.NoError(t, connect(t, addr).Put(step(t), []byte("k"), []byte("v")))
	dir := t.TempDir()
	require.NoError(t, newCommand(t, "backup", dir, "--scheduler", addr).Run())
	store.Kill()
	intact := newCommand(t, "verify-backup", dir)
	require.NoError(t, intact.Run())
	assert.Contains(t, intact.out.String(), "raw-default: 1 pairs")

	files, err := filepath.Glob(filepath.Join(dir, "*.pairs"))
	require.NoError(t, err)
	require.NoError(t, os.Truncate(files[0], 3))
	damaged := newCommand(t, "verify-backup", dir)
	assert.Error(t, damaged.Run())
	assert.Contains(t, damaged.err.String(), filepath.Base(files[0]))
}

func TestBackupFromTheFarFutureLeavesTheClusterEmpty(t *testing.T) {
	t.Parallel()
	_, addr := serveStandalone(t, program, t.TempDir(), "pebble")
	dir := t.TempDir()
	manifest := fmt.Sprintf(`{"format": 1, "timestamp": "%d", "complete": true}`, uint64(1)<<62)
	sealed := fmt.Appendf(nil, `{"sha256": "%x", "backup": %s}`, sha256.Sum256([]byte(manifest)), manifest)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "backup.json"), sealed, 0o600))
	restore := newCommand(t, "restore", dir, "--scheduler", addr)
	assert.Error(t, restore.Run())
	assert.Contains(t, restore.err.String(), "nothing was written")
	assert.NoError(t, newCommand(t, "backup", t.TempDir(), "--scheduler", addr).Run(),
		"a cluster with the mark of a restore would refuse")
}
