// Files that a release has written must open in every later release. testdata/released/write.sh
// made the ones in these tests.

package main

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/client"
)

// archivedAt says when each release's archive was written.
var archivedAt = map[string]time.Time{
	"1.0.0": time.Date(2027, 1, 5, 20, 15, 0, 0, time.UTC),
	"1.1.0": time.Date(2027, 1, 10, 2, 26, 0, 0, time.UTC),
}

// unpackReleased returns a copy of the named directory in a release's archive.
func unpackReleased(t *testing.T, writer, name string) string {
	t.Helper()
	archive, err := zip.OpenReader("testdata/released/" + writer + ".zip")
	require.NoError(t, err)
	defer archive.Close()
	files, err := fs.Sub(archive, name)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, files))
	return dir
}

// releasedPairs returns the pairs that write.sh has stored, in the form of readPairs.
func releasedPairs() map[string]string {
	pairs := map[string]string{}
	for i := 100; i < 200; i++ {
		pairs[fmt.Sprint("default/key", i)] = fmt.Sprint("raw", i)
		pairs[fmt.Sprint("txn/key", i)] = fmt.Sprintf("%0300d", i)
	}
	delete(pairs, "default/key101")
	delete(pairs, "txn/key101")
	maps.Copy(pairs, map[string]string{
		"default/key100": "overwritten", "default/expiring": "1", "lock/in lock": "\x00\xff", "write/in write": "",
		"txn/key100": "overwritten", "txn/key102": "committed", "txn/key198": "committed",
	})
	return pairs
}

func assertHasReleasedPairs(t *testing.T, writer string, c *client.Client) {
	t.Helper()
	pairs, err := readPairs(step(t), c)
	require.NoError(t, err)
	assert.Equal(t, releasedPairs(), pairs)

	ttl, _, err := c.Raw().TTL(step(t), []byte("expiring"))
	require.NoError(t, err)
	written := time.Now().Add(ttl - 3_000_000_000*time.Second)
	assert.WithinDuration(t, archivedAt[writer], written, time.Hour)
}

func TestReleasedStandaloneStoresOpen(t *testing.T) {
	t.Parallel()
	for writer, engines := range map[string][]string{"1.0.0": {"pebble", "badger"}, "1.1.0": {"pebble"}} {
		for _, engine := range engines {
			dir := unpackReleased(t, writer, engine)
			for range 2 { // the second start reads what this release has added
				store, scheduler := serveStandalone(t, program, dir, engine)
				assertHasReleasedPairs(t, writer, newClient(t, scheduler))
				store.Kill()
			}
		}
	}
}

func TestReleasedClusterOpens(t *testing.T) {
	t.Parallel()
	for writer := range archivedAt {
		t.Run(writer, func(t *testing.T) {
			scheduler, _, err := startSeparately(t, unpackReleased(t, writer, "cluster"), 3)
			require.NoError(t, err)
			c := newClient(t, scheduler)
			assertHasReleasedPairs(t, writer, c)
			regions, err := c.Scheduler().AllRegions(step(t))
			require.NoError(t, err)
			require.Len(t, regions, 3)
			for _, r := range regions {
				assert.Len(t, r.Region.Peers, 3)
			}
		})
	}
}

// Without a companion, a flipped bit near the end of a log passes for a torn write.
func TestReleasedCompanionsProtectTheirLogs(t *testing.T) {
	t.Parallel()
	for _, log := range []string{"engine/000007.log", "engine/MANIFEST-000006"} {
		dir := unpackReleased(t, "1.1.0", "pebble")
		flip{file: log, position: 0.99}.apply(t, dir)
		store := run(t, program, serveArgs(dir, "pebble")...)
		assert.Equal(t, 1, awaitExit(t, store))
		assert.Contains(t, store.Log(), log+" has changed since it was synced")
	}
}

// The store "restoring" holds an unfinished restore of the backup. It began on another machine.
func TestReleasedBackupIsRestored(t *testing.T) {
	t.Parallel()
	const writer = "1.0.0"
	backup := unpackReleased(t, writer, "backup")
	targets := map[string]string{"restored files": t.TempDir(), "resuming": unpackReleased(t, writer, "restoring")}
	for says, dir := range targets {
		_, scheduler := serveStandalone(t, program, dir, "pebble")
		restore := run(t, program, "restore", backup, "--scheduler", scheduler, "--take-over")
		require.Zero(t, awaitExit(t, restore), restore.Log())
		assert.Contains(t, restore.Log(), says)
		assertHasReleasedPairs(t, writer, newClient(t, scheduler))
	}
}
