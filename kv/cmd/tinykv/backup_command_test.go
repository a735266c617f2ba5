// Tests of the "backup", "restore" and "verify-backup" commands with bad directories and corrupt
// backups. A standalone store serves as the cluster.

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
		assertRefused(t, "not a directory on this machine", command, "s3://bucket/monday")
	}

	// Permissions wouldn't stop a test running as root, so make the directory unwritable another
	// way: put a directory where the backup would create its lock file.
	unwritable := t.TempDir()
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
	require.NoError(t, os.Truncate(files[0], 3)) // truncate a data file to its first few bytes
	damaged := newCommand(t, "verify-backup", dir)
	assert.Error(t, damaged.Run())
	assert.Contains(t, damaged.err.String(), filepath.Base(files[0]))
}

// A restore advances the cluster's timestamps past the backup's timestamp. Here that timestamp is
// centuries ahead, so the restore must fail. It must not leave its restore-in-progress marker in
// the cluster.
func TestBackupFromTheFarFutureLeavesTheClusterEmpty(t *testing.T) {
	t.Parallel()
	_, addr := serveStandalone(t, program, t.TempDir(), "pebble")
	dir := t.TempDir()
	// Write a backup with no data files. Its backup.json holds the manifest and the manifest's
	// SHA-256.
	manifest := fmt.Sprintf(`{"format": 1, "timestamp": "%d", "complete": true}`, uint64(1)<<62)
	sealed := fmt.Appendf(nil, `{"sha256": "%x", "backup": %s}`, sha256.Sum256([]byte(manifest)), manifest)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "backup.json"), sealed, 0o600))
	restore := newCommand(t, "restore", dir, "--scheduler", addr)
	assert.Error(t, restore.Run())
	assert.Contains(t, restore.err.String(), "nothing was written")
	assert.NoError(t, newCommand(t, "backup", t.TempDir(), "--scheduler", addr).Run(),
		"a cluster with the mark of a restore would refuse")
}
