// Tests of Replace with each kind of path that a user may name.

//go:build unix

package atomicfile

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

// withLinks changes to a new directory, and returns several paths that all lead to a/file.
func withLinks(t *testing.T) []string {
	dir := t.TempDir()
	t.Chdir(dir)
	require.NoError(t, os.MkdirAll("a/b", 0o700))
	for link, target := range map[string]string{
		"relative": "a/file", "absolute": dir + "/a/file", "chain": "relative",
		"deep": "a/b", "a/b/up": "../file", "detour": "deep/../file",
	} {
		require.NoError(t, os.Symlink(target, link))
	}
	return []string{"a/file", "relative", "absolute", "chain", "deep/up", "deep/../file", "detour"}
}

func TestReplaceWritesToTheTargetOfALink(t *testing.T) {
	for _, path := range withLinks(t) {
		for _, content := range []string{"the link is dangling", "it is not"} {
			require.NoError(t, WriteFile(path, []byte(content), 0o600))
			assert.Equal(t, content, read(t, "a/file"), path)
		}
		require.NoError(t, os.Remove("a/file"))
	}
}

func TestDiscardKeepsTheOldContentAndLeavesNothing(t *testing.T) {
	paths := withLinks(t)
	require.NoError(t, os.WriteFile("a/file", []byte("old"), 0o600))
	for _, path := range paths {
		f, err := Replace(path, 0o600)
		require.NoError(t, err)
		fmt.Fprint(f, "new")
		require.NoError(t, f.Discard())
		assert.Equal(t, "old", read(t, "a/file"), path)
		left, _ := filepath.Glob("a/*")
		assert.Equal(t, []string{"a/b", "a/file"}, left)
	}
}

func TestConcurrentWritersDoNotMix(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("n", 255)) // no suffix would fit
	slow, err := Replace(path, 0o600)
	require.NoError(t, err)
	require.NoError(t, WriteFile(path, []byte("the faster one"), 0o600))
	fmt.Fprint(slow, "slow")
	require.NoError(t, slow.Commit())
	assert.Equal(t, "slow", read(t, path))
}

func TestNamedPipeStaysAPipe(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, syscall.Mkfifo(path, 0o600))
	reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	require.NoError(t, err)
	defer reader.Close()
	require.NoError(t, WriteFile(path, []byte("data"), 0o600))
	got, err := io.ReadAll(reader)
	require.NoError(t, err)
	assert.Equal(t, "data", string(got))
}

// As in "export --file /dev/fd/3 3>>log".
func TestDescriptorKeepsWhatItHasWritten(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()
	fmt.Fprint(log, "first ")
	require.NoError(t, WriteFile(fmt.Sprint("/dev/fd/", log.Fd()), []byte("second"), 0o600))
	assert.Equal(t, "first second", read(t, log.Name()))
}

func TestErrorNamesThePathThatWasGiven(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Symlink("loop", "loop"))
	require.NoError(t, os.Symlink("missing/file", "dangling"))
	for _, path := range []string{"loop", "dangling", "missing/file", "missing/", "."} {
		var failed *fs.PathError
		require.ErrorAs(t, WriteFile(path, nil, 0o600), &failed, path)
		assert.Equal(t, path, failed.Path)
	}
}

// A default ACL has the same effect as a umask of 0.
func TestFilesArePrivateWithoutAUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("replaced", nil, 0o666))
	require.NoError(t, WriteFile("replaced", nil, 0o600))
	require.NoError(t, Write(OS, "created", nil))
	for _, path := range []string{"replaced", "created"} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		assert.Equal(t, fs.FileMode(0o600), info.Mode(), path)
	}
}
