package handin_test

import (
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/internal/handin"
)

// many returns the path of a zip file whose entries are named prefix0, prefix1 and so on.
func many(t *testing.T, entries int, prefix, content string) string {
	files := map[string]string{}
	for i := range entries {
		files[fmt.Sprint(prefix, i)] = content
	}
	return asZip(t, files)
}

func open(t *testing.T, name string, maxEntries int) (fs.FS, error) {
	file, err := os.Open(name)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, file.Close()) })
	return handin.OpenZip(file, maxEntries)
}

func TestLimitDoesNotApplyToTheContents(t *testing.T) {
	archive, err := open(t, many(t, 3, "a", strings.Repeat(" ", 1<<20)), 3)
	require.NoError(t, err)
	content, err := fs.ReadFile(archive, "a2")
	require.NoError(t, err)
	assert.Len(t, content, 1<<20)
}

func TestOneEntryTooManyIsRefused(t *testing.T) {
	_, err := open(t, many(t, 4, "a", ""), 3)
	assert.ErrorContains(t, err, "more than 3 files")
}

func TestLongListIsRefusedBeforeItIsInMemory(t *testing.T) {
	name := many(t, 50_000, "a", "")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := open(t, name, 3)
	runtime.ReadMemStats(&after)
	assert.ErrorContains(t, err, "more than 3 files")
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(3<<20), "the whole list takes over 10 MiB")
}

func TestLongNameIsRefused(t *testing.T) {
	_, err := open(t, many(t, 1, strings.Repeat("a/", 3000), ""), 3)
	assert.ErrorContains(t, err, "longer than 4096 bytes")
}
