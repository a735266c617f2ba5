// Tests that corrupt a file in a closed store and then reopen the store. The helpers write, key and
// wantWritten are in fault_test.go.

package pebble_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/pebble"
)

// damagedStore creates a store with pairs 0 to 59. The first 40 are in tables, and the last 20 are
// in the log. It then applies change to the contents of the newest file matching pattern and
// returns the directory and that file.
func damagedStore(t *testing.T, pattern string, change func(content []byte) []byte) (dir, file string) {
	t.Helper()
	dir = t.TempDir()
	for round := range 3 { // a store flushes its log when it is reopened
		e, err := pebble.Open(dir, pebble.Options{SeparateValues: pattern == "*.blob"})
		require.NoError(t, err)
		for i := range 20 {
			require.NoError(t, write(e, round*20+i, 5<<10))
		}
		require.NoError(t, e.Close())
	}
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	require.NoError(t, err)
	files = slices.DeleteFunc(files, func(name string) bool { return filepath.Ext(name) == ".synced" })
	require.NotEmpty(t, files)
	file = slices.Max(files) // pebble keeps old logs and manifests for a while
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, change(content), 0o644))
	return dir, file
}

func flipMiddle(content []byte) []byte {
	content[len(content)/2] ^= 0x10
	return content
}

func TestDamagedTableIsAnErrorWhenRead(t *testing.T) { readDamaged(t, "*.sst") }

func TestDamagedBlobFileIsAnErrorWhenRead(t *testing.T) { readDamaged(t, "*.blob") }

// readDamaged flips a bit in a file and reads all pairs. Each read must return the correct value or
// ErrCorrupt, and at least one must fail.
func readDamaged(t *testing.T, pattern string) {
	dir, _ := damagedStore(t, pattern, flipMiddle)
	e, err := pebble.Open(dir, pebble.Options{})
	require.NoError(t, err)
	s, err := e.Snapshot()
	require.NoError(t, err)
	damaged := 0
	for i := range 60 {
		value, err := s.Get(engine.Default, key(i))
		if err != nil {
			assert.ErrorIs(t, err, engine.ErrCorrupt)
			damaged++
			continue
		}
		mark, err := s.Get(engine.Write, key(i)) // a copy of the value's first four bytes
		require.NoError(t, err)
		assert.Equal(t, string(mark), string(value[:4]))
	}
	assert.Positive(t, damaged)
	require.NoError(t, s.Close())
	require.NoError(t, e.Close())
}

func TestDamagedManifestIsRefused(t *testing.T) {
	dir, file := damagedStore(t, "MANIFEST-*", flipMiddle)
	require.NoError(t, os.Remove(file+".synced")) // the manifest's own records must be enough
	_, err := pebble.Open(dir, pebble.Options{Advice: "restore a backup"})
	require.ErrorIs(t, err, engine.ErrCorrupt)
	assert.ErrorContains(t, err, file)
	assert.ErrorContains(t, err, "; restore a backup")
	assert.NotContains(t, err.Error(), "\n")
}

// The marker is an empty file, which a careless copy may leave out.
func TestStoreWithoutItsManifestMarkerIsRefused(t *testing.T) {
	dir, marker := damagedStore(t, "marker.manifest.*", func(content []byte) []byte { return content })
	require.NoError(t, os.Remove(marker))
	_, err := pebble.Open(dir, pebble.Options{})
	require.ErrorIs(t, err, engine.ErrCorrupt)

	require.NoError(t, os.WriteFile(marker, nil, 0o644))
	e, err := pebble.Open(dir, pebble.Options{})
	require.NoError(t, err)
	wantWritten(t, e, 60)
	require.NoError(t, e.Close())
}

// The test appends an incomplete record to the manifest, as a crash during a write would.
func TestTornManifestIsAccepted(t *testing.T) {
	dir, _ := damagedStore(t, "MANIFEST-*", func(content []byte) []byte { return append(content, content[:50]...) })
	e, err := pebble.Open(dir, pebble.Options{})
	require.NoError(t, err)
	wantWritten(t, e, 60)
	require.NoError(t, e.Close())
}

// Pebble alone takes corruption in the last record for a torn write.
func TestDamagedEndOfTheManifestIsRefused(t *testing.T) {
	dir, _ := damagedStore(t, "MANIFEST-*", func(content []byte) []byte {
		content[len(content)-1] ^= 1
		return content
	})
	_, err := pebble.Open(dir, pebble.Options{})
	assert.ErrorIs(t, err, engine.ErrCorrupt)
}

// killedStore returns a copy of an open store with the given writes, and the copy's newest log.
func killedStore(t *testing.T, writes, size int) (dir, log string) {
	t.Helper()
	original, dir := t.TempDir(), t.TempDir()
	e, err := pebble.Open(original, pebble.Options{})
	require.NoError(t, err)
	for i := range writes {
		require.NoError(t, write(e, i, size))
	}
	require.NoError(t, os.CopyFS(dir, os.DirFS(original)))
	require.NoError(t, e.Close())
	logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
	require.NoError(t, err)
	return dir, slices.Max(logs)
}

func TestDamageAnywhereInTheLogOfAKilledStoreIsRefused(t *testing.T) {
	for _, size := range []int{20, 5 << 10} {
		dir, log := killedStore(t, 20, size)
		content, err := os.ReadFile(log)
		require.NoError(t, err)
		for _, percent := range []int{0, 10, 50, 90, 100} {
			damaged := slices.Clone(content)
			damaged[(len(content)-1)*percent/100] ^= 1
			require.NoError(t, os.WriteFile(log, damaged, 0o644))
			_, err = pebble.Open(dir, pebble.Options{})
			require.ErrorIs(t, err, engine.ErrCorrupt, "values of %d bytes, at %d%% of the log", size, percent)
			assert.ErrorContains(t, err, log)
		}
	}
}

func TestNoFlippedBitInACompanionCondemnsTheStore(t *testing.T) {
	original, log := killedStore(t, 20, 20)
	content, err := os.ReadFile(log + ".synced")
	require.NoError(t, err)
	require.NotEmpty(t, content)
	for bit := range 8 * len(content) {
		files := vfs.NewMem()
		_, err := vfs.Clone(vfs.Default, files, original, "store")
		require.NoError(t, err)
		companion, err := files.OpenReadWrite("store/"+filepath.Base(log)+".synced", vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		_, err = companion.WriteAt([]byte{content[bit/8] ^ 1<<(bit%8)}, int64(bit/8))
		require.NoError(t, errors.Join(err, companion.Close()))

		e, err := pebble.Open("store", pebble.Options{FS: files})
		require.NoError(t, err, "bit %d of byte %d", bit%8, bit/8)
		wantWritten(t, e, 20)
		require.NoError(t, e.Close())
	}
}

func TestOpenRemovesOrphanedCompanions(t *testing.T) {
	dir, _ := killedStore(t, 20, 20)
	orphans := []string{filepath.Join(dir, "000900.log.synced"), filepath.Join(dir, "MANIFEST-000901.synced")}
	for _, orphan := range orphans {
		require.NoError(t, os.WriteFile(orphan, nil, 0o644))
	}
	e, err := pebble.Open(dir, pebble.Options{})
	require.NoError(t, err)
	require.NoError(t, e.Close())
	for _, orphan := range orphans {
		assert.NoFileExists(t, orphan)
	}
}

func TestTornLogIsAccepted(t *testing.T) {
	dir, log := killedStore(t, 20, 20)
	content, err := os.ReadFile(log)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(log, append(content, content[:30]...), 0o644))
	e, err := pebble.Open(dir, pebble.Options{})
	require.NoError(t, err)
	wantWritten(t, e, 20)
	require.NoError(t, e.Close())
}

// The writes fill enough memtables for pebble to recycle some logs and, on reopening, remove
// others.
func TestNoCompanionOutlivesItsLog(t *testing.T) {
	dir := t.TempDir()
	for range 3 {
		e, err := pebble.Open(dir, pebble.Options{})
		require.NoError(t, err)
		for i := range 30 {
			require.NoError(t, write(e, i, 1<<20))
		}
		require.NoError(t, e.Close())
	}
	companions, err := filepath.Glob(filepath.Join(dir, "*.synced"))
	require.NoError(t, err)
	require.NotEmpty(t, companions)
	for _, companion := range companions {
		assert.FileExists(t, strings.TrimSuffix(companion, ".synced"))
	}
}

// Pebble records its format in the name of a marker file. An upgrade can't be undone.
func TestFormatIsPinned(t *testing.T) {
	dir, _ := killedStore(t, 1, 20)
	markers, err := filepath.Glob(filepath.Join(dir, "marker.format-version.*"))
	require.NoError(t, err)
	require.Len(t, markers, 1)
	assert.Equal(t, ".024", filepath.Ext(markers[0]))
}
