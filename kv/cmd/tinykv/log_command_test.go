package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// shownEntry is an entry in the JSON of both log commands.
type shownEntry struct {
	Index, Term uint64
	Command     string
	Stores      []uint64
	Conflict    bool
}

// shownEntries runs a log command for one region, and returns its entries by their commands. Of
// several with the same command, it keeps the last.
func shownEntries(t *testing.T, args ...string) map[string]shownEntry {
	t.Helper()
	c := newCommand(t, args...)
	require.NoError(t, c.Run(), c.err.String())
	var table struct{ Entries []shownEntry }
	require.NoError(t, json.Unmarshal([]byte(c.out.String()), &table))
	entries := map[string]shownEntry{}
	for _, e := range table.Entries {
		entries[e.Command] = e
	}
	return entries
}

// filesIn returns the modification time and size of everything in a directory.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		require.NoError(t, err)
		info, err := entry.Info()
		require.NoError(t, err)
		files[path] = fmt.Sprint(info.ModTime(), info.Size())
		return nil
	}))
	return files
}

func TestLogShowsAnEntryBeforeAndAfterItIsReplaced(t *testing.T) {
	t.Parallel() // it mostly waits
	for name, flags := range map[string][]string{"segments": nil, "engine": {"--without", "segmented-log"}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			c := newClusterIn(t, dir, append(flags, slowTicks)...)
			// await polls the running stores, because a slow one is shown without its entries.
			await := func(holds func(map[string]shownEntry) bool) map[string]shownEntry {
				for ctx := step(t); ; {
					entries := shownEntries(t, "shell", "--scheduler", c.SchedulerAddr(), "--json", "log", "1")
					if holds(entries) {
						return entries
					}
					require.NoError(t, ctx.Err(), "%v", entries)
				}
			}
			dataDir := filepath.Join(dir, "store1")
			stopped := func() map[string]shownEntry {
				before := filesIn(t, dataDir)
				defer func() { assert.Equal(t, before, filesIn(t, dataDir)) }()
				return shownEntries(t, "log", "--data-dir", dataDir, "--json", "1")
			}
			const lost, kept = `put "a" "lost"`, `put "b" "kept"`

			// Store 1 appends a write that the others never see.
			require.NoError(t, c.TransferLeader(step(t), 1))
			require.NoError(t, c.Shell(step(t), "put", "a", "first"))
			raw := connect(t, c.SchedulerAddr())
			_, _, err := raw.Get(step(t), []byte("a")) // so that the next request needs no lookup
			require.NoError(t, err)
			require.NoError(t, c.Kill(2))
			require.NoError(t, c.Kill(3))
			ctx, giveUp := context.WithCancel(step(t))
			putEnded := make(chan error, 1)
			go func() { putEnded <- raw.Put(ctx, []byte("a"), []byte("lost")) }()
			await(func(entries map[string]shownEntry) bool { return entries[lost].Index > 0 })
			giveUp()
			require.Error(t, <-putEnded)
			require.NoError(t, c.Cut(step(t), 1))
			hasNoLeader := func() bool { return len(c.Leaders(step(t))) == 0 }
			require.Eventually(t, hasNoLeader, stepTimeout, 50*time.Millisecond)

			require.NoError(t, c.Restart(step(t), 2, 3))
			require.NoError(t, c.Shell(step(t), "put", "b", "kept"))
			before := await(func(entries map[string]shownEntry) bool { return entries[lost].Conflict })[lost]
			assert.Equal(t, []uint64{1}, before.Stores)

			require.NoError(t, c.Kill(1))
			assert.Equal(t, before.Index, stopped()[lost].Index)

			require.NoError(t, c.Restart(step(t), 1))
			require.NoError(t, c.Heal(step(t), 1))
			require.NoError(t, c.TransferLeader(step(t), 1))
			after := await(func(entries map[string]shownEntry) bool { return len(entries[kept].Stores) == 3 })
			assert.NotContains(t, after, lost)

			assertRefused(t, "use tinykv shell log REGION", "log", "--data-dir", dataDir)
			require.NoError(t, c.Kill(1))
			assert.NotContains(t, stopped(), lost)
			assert.Contains(t, stopped(), kept)
		})
	}
}

func TestLogRefusesOtherDirectoriesWithoutChangingThem(t *testing.T) {
	dir := t.TempDir()
	assertRefused(t, "not a store's data directory", "log", "--data-dir", dir)
	assertRefused(t, "not a store's data directory", "log", "--data-dir", filepath.Join(dir, "typo"))
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, left)
}
