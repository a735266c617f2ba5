// Opening new, existing, foreign and corrupt data directories.

package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/internal/sys/atomicfile"
)

// someIDs has a cluster id that uses all 64 bits.
var someIDs = IDs{ClusterID: 13807245923162917559, StoreID: 1}

var (
	standalone = Wanted{Engine: "pebble"}
	replicated = Wanted{Replicated: true, Engine: "pebble"}
)

func open(t *testing.T, path string, want Wanted) *Dir {
	t.Helper()
	d, err := Open(vfs.Default, path, want)
	require.NoError(t, err)
	return d
}

// files returns the contents of every file under dir, keyed by path.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	contents := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		contents[path] = string(data)
		return err
	}))
	return contents
}

func write(t *testing.T, path, content string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
}

func TestIdentitySurvivesReopening(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	d := open(t, path, replicated)
	want := Identity{Replicated: true, Engine: "pebble"}
	assert.Equal(t, want, open(t, path, replicated).Identity())
	assert.False(t, want.Joined())

	want.IDs = someIDs
	require.NoError(t, d.Join(want.IDs))
	assert.Equal(t, want, open(t, path, replicated).Identity())
	assert.True(t, want.Joined())
}

// A crash while writing IDENTITY leaves a torn temporary file. Open must ignore it in both new and
// existing directories.
func TestCrashWhileIdentityIsWritten(t *testing.T) {
	path := t.TempDir()
	torn := filepath.Join(path, identityName+atomicfile.TempSuffix)
	write(t, torn, "half a li")
	d := open(t, path, standalone)
	require.NoError(t, d.Join(someIDs))
	write(t, torn, "half a li")
	assert.Equal(t, someIDs, open(t, path, standalone).Identity().IDs)
}

func TestRefusedDirectoryIsUnchanged(t *testing.T) {
	// The contents of IDENTITY for a standalone store and for a store in a cluster.
	alone := string(Identity{Engine: "pebble", IDs: someIDs}.encode())
	member := string(Identity{Replicated: true, Engine: "pebble", IDs: IDs{ClusterID: 1, StoreID: 2}}.encode())
	for _, c := range []struct {
		name          string
		file, content string // the only file in the directory
		wanted        Wanted
		says          string // a substring of the error
	}{
		{"other files", "letter.txt", "dear", standalone, "contains letter.txt"},
		{"no identity", "engine/000001.log", "", standalone, "contains engine"},
		{"later format", identityName, "format = 99\nshape = \"round\"\n", standalone, "has format 99"},
		{"earlier format", identityName, "format = 6\n", standalone, "run the version that wrote it"},
		{"other engine", identityName, alone, Wanted{Engine: "badger"}, "--engine pebble"},
		{"log in segments", identityName, member, Wanted{Replicated: true, Engine: "pebble", LogInEngine: true},
			"remove segmented-log"},
		{"log in an engine", identityName,
			string(Identity{Replicated: true, Engine: "pebble", LogInEngine: true}.encode()), replicated,
			"--without segmented-log"},
		{"standalone", identityName, alone, replicated, "without --scheduler"},
		{"replicated", identityName, member, standalone, "store 2 of a cluster"},
		{"empty identity", identityName, "", standalone, "IDENTITY is corrupt"},
		{"identity cut off", identityName, alone[:len(alone)-20], standalone, "IDENTITY is corrupt"},
		{"identity changed", identityName, strings.Replace(alone, `store_id = "1"`, `store_id = "7"`, 1), standalone,
			"IDENTITY is corrupt"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := t.TempDir()
			write(t, filepath.Join(path, c.file), c.content)
			before := files(t, path)
			_, err := Open(vfs.Default, path, c.wanted)
			require.ErrorContains(t, err, c.says)
			assert.ErrorContains(t, err, path)
			assert.NotContains(t, err.Error(), "\n")
			assert.Equal(t, before, files(t, path))
		})
	}
}

func TestPathBelowAFileIsRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	write(t, file, "content")
	for _, path := range []string{file, filepath.Join(file, "data")} {
		_, err := Open(vfs.Default, path, standalone)
		assert.ErrorContains(t, err, "choose another one")
	}
}

func TestNewDirectorySurvivesAPowerFailure(t *testing.T) {
	for _, path := range []string{"/data", "/new/parents/data/", "relative"} {
		disk := vfs.NewCrashableMem()
		d, err := Open(disk, path, replicated)
		require.NoError(t, err)
		require.NoError(t, d.Join(someIDs))
		d, err = Open(disk.CrashClone(vfs.CrashCloneCfg{}), path, replicated)
		require.NoError(t, err)
		assert.Equal(t, someIDs, d.Identity().IDs, path)
	}
}

// fullDisk is a file system on which no file can be created.
type fullDisk struct{ vfs.FS }

func (fullDisk) Create(string, vfs.DiskWriteCategory) (vfs.File, error) { return nil, syscall.ENOSPC }

// Without the link, the next start would create the directory on the wrong disk.
func TestFailedCreateKeepsALinkToTheDirectory(t *testing.T) {
	link := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.Symlink(t.TempDir(), link))
	_, err := Open(fullDisk{vfs.Default}, link, replicated)
	require.ErrorIs(t, err, syscall.ENOSPC)
	_, err = os.Readlink(link)
	assert.NoError(t, err)
}

func TestReplacedDirectoryIsLeftAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	waiting, err := Open(vfs.Default, path, replicated)
	require.NoError(t, err)
	require.NoError(t, os.Rename(path, path+".old"))
	other, err := Open(vfs.Default, path, replicated)
	require.NoError(t, err)
	require.NoError(t, other.Join(someIDs))
	require.NoError(t, os.Mkdir(other.Engine(), 0o755))

	assert.ErrorContains(t, waiting.Join(IDs{ClusterID: 8, StoreID: 9}), "changed while the store was starting")
	assert.ErrorContains(t, waiting.Discard(), "changed while the store was starting")
	assert.DirExists(t, other.Engine())
}
