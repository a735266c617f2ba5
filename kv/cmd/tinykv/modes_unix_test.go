// Other users must not be able to read data or backups.

//go:build unix

package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/prerequisite"
	"tinykv/internal/sys/launcher"
)

// openDirectory returns an empty directory that all users can read.
func openDirectory(t *testing.T) string {
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o755))
	return dir
}

// assertPrivate checks the permissions of the entries in dir.
func assertPrivate(t *testing.T, dir string, matches func(fs.DirEntry) bool) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.NotEmpty(t, entries)
	for _, entry := range entries {
		info, err := entry.Info()
		require.NoError(t, err)
		if matches(entry) {
			assert.Zero(t, info.Mode().Perm()&0o077, "%s has mode %v", entry.Name(), info.Mode())
		}
	}
}

func TestDataAndBackupsArePrivateInAnExistingDirectory(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	usualUmask := launcher.Program{Command: []string{"sh", "-c", `umask 022; exec "$0" "$@"`, self}, Env: program.Env}
	data, backup := openDirectory(t), openDirectory(t)
	store, scheduler := serveStandalone(t, usualUmask, data, "pebble")
	require.NoError(t, connect(t, scheduler).Put(step(t), []byte("secret"), []byte("1")))
	require.Zero(t, awaitExit(t, run(t, usualUmask, "backup", backup, "--scheduler", scheduler)))
	store.Kill()

	for _, dir := range []string{data, backup} {
		assertPrivate(t, dir, func(fs.DirEntry) bool { return true })
	}
}

// In a directory with a default ACL, the umask has no effect.
func TestDataBackupsAndExportsArePrivateUnderADefaultACL(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has default ACLs")
	}
	data := openDirectory(t)
	backup := openDirectory(t)
	exports := openDirectory(t)
	if err := exec.Command("setfacl", "-d", "-m", "o::rx", data, backup, exports).Run(); err != nil {
		prerequisite.Missing(t, "needs setfacl and a file system with ACLs: install the acl package")
	}
	_, scheduler := serveStandalone(t, program, data, "pebble")
	require.NoError(t, connect(t, scheduler).Put(step(t), []byte("secret"), []byte("1")))
	require.Zero(t, awaitExit(t, run(t, program, "backup", backup, "--scheduler", scheduler)))
	export := run(t, program, "shell", "--scheduler", scheduler, "export", "--file", filepath.Join(exports, "all"))
	require.Zero(t, awaitExit(t, export))

	info, err := os.Stat(data)
	require.NoError(t, err)
	assert.Equal(t, fs.FileMode(0o700), info.Mode().Perm())
	for _, dir := range []string{backup, exports} {
		assertPrivate(t, dir, func(fs.DirEntry) bool { return true })
	}
}

func TestStoreMakesOlderDataPrivate(t *testing.T) {
	dir := unpackReleased(t, "1.0.0", "pebble")
	for _, name := range []string{"engine", "scheduler"} {
		require.NoError(t, os.Chmod(filepath.Join(dir, name), 0o755))
	}
	store, _ := serveStandalone(t, program, dir, "pebble")
	store.Kill()
	assertPrivate(t, dir, fs.DirEntry.IsDir)
}
