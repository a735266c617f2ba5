// Tests for Directory on a simulated disk. The disk fails or crashes at each operation in turn.

package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
)

var errDisk = errors.New("disk failure")

// faultyFiles is an in-memory file system that tracks what has been synced. It counts write
// operations and can make one fail.
type faultyFiles struct {
	*vfs.MemFS
	counts map[string]int // the number of operations of each kind
	ops    int            // the total number of operations
	failAt int            // which operation fails, counting from 1; 0 means none
	stays  bool           // all later operations fail too
	short  bool           // a failing write writes the first half of its data
}

func newFaultyFiles() *faultyFiles {
	return &faultyFiles{MemFS: vfs.NewCrashableMem(), counts: map[string]int{}}
}

// step counts an operation and returns its error.
func (f *faultyFiles) step(what string) error {
	f.ops++
	f.counts[what]++
	stillFails := f.stays && f.ops > f.failAt
	if f.failAt > 0 && (f.ops == f.failAt || stillFails) {
		return fmt.Errorf("%s: %w", what, errDisk)
	}
	return nil
}

func (f *faultyFiles) MkdirAll(path string, mode fs.FileMode) error {
	if err := f.step("mkdir"); err != nil {
		return err
	}
	return f.MemFS.MkdirAll(path, mode)
}

// OpenDir counts as a sync, because Directory opens a directory only to sync it.
func (f *faultyFiles) OpenDir(path string) (vfs.File, error) {
	if err := f.step("sync directory"); err != nil {
		return nil, err
	}
	return f.MemFS.OpenDir(path)
}

func (f *faultyFiles) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.step("create"); err != nil {
		return nil, err
	}
	file, err := f.MemFS.Create(path, category)
	return &faultyFile{File: file, fs: f}, err
}

func (f *faultyFiles) Rename(from, to string) error {
	if err := f.step("rename"); err != nil {
		return err
	}
	return f.MemFS.Rename(from, to)
}

func (f *faultyFiles) Remove(path string) error {
	if err := f.step("remove"); err != nil {
		return err
	}
	return f.MemFS.Remove(path)
}

// faultyFile is a file in faultyFiles. Its writes and syncs also count as operations.
type faultyFile struct {
	vfs.File
	fs *faultyFiles
}

func (f *faultyFile) Write(p []byte) (int, error) {
	if err := f.fs.step("write"); err != nil {
		if f.fs.short {
			n, _ := f.File.Write(p[:len(p)/2])
			return n, err
		}
		return 0, err
	}
	return f.File.Write(p)
}

func (f *faultyFile) Sync() error {
	if err := f.fs.step("sync"); err != nil {
		return err
	}
	return f.File.Sync()
}

const testDirectory = "/snapshots"

// receiveInto opens testDirectory on f and passes the chunks to a new Receiver.
func receiveInto(f *faultyFiles, chunks []Chunk) (name string, complete bool, err error) {
	d, err := OpenDirectory(f, testDirectory)
	if err != nil {
		return "", false, err
	}
	return receive(d, expected(), chunks...)
}

// listFiles lists all files, including temporary ones.
func listFiles(t *testing.T, f *faultyFiles) []string {
	t.Helper()
	names, err := f.List(testDirectory)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	require.NoError(t, err)
	return names
}

// requireComplete requires that a committed file can be installed.
func requireComplete(t *testing.T, f *faultyFiles, name string, h Header) {
	t.Helper()
	file, err := f.Open(testDirectory + "/" + name)
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, install(t, file, h, newEngine(t, &engine.Batch{})), name)
}

func TestReceivingSyncsOnce(t *testing.T) {
	_, chunks := smallStream(t)
	f := newFaultyFiles()
	_, complete, err := receiveInto(f, chunks)
	require.NoError(t, err)
	require.True(t, complete)
	want := map[string]int{
		"mkdir": 1, "create": 1, "write": len(chunks), "sync": 1, "rename": 1,
		"sync directory": 2, // the parent after mkdir, and the directory itself after the rename
	}
	assert.Equal(t, want, f.counts)
}

func TestLargeFileIsSyncedWhileItIsWritten(t *testing.T) {
	f := newFaultyFiles()
	d, err := OpenDirectory(f, testDirectory)
	require.NoError(t, err)
	w, err := d.Create("x")
	require.NoError(t, err)
	// flushBytes is 8 MiB, so writing 17 MiB triggers two syncs. Commit adds a third.
	for range 17 {
		_, err := w.Write(make([]byte, 1<<20))
		require.NoError(t, err)
	}
	require.NoError(t, w.Commit())
	assert.Equal(t, 3, f.counts["sync"])
}

// TestFailedOperationLeavesNoFile makes each operation fail in turn. The failure must not leave a
// file behind, and a retry on the same disk must succeed.
func TestFailedOperationLeavesNoFile(t *testing.T) {
	h, chunks := smallStream(t)
	for failAt := 1; ; failAt++ {
		f := newFaultyFiles()
		f.failAt, f.short = failAt, true
		_, _, err := receiveInto(f, chunks)
		if f.ops < failAt {
			break // failAt is past the last operation
		}
		require.ErrorIs(t, err, errDisk, "operation %d", failAt)
		require.Empty(t, listFiles(t, f), "operation %d", failAt)

		f.failAt = 0
		name, complete, err := receiveInto(f, chunks)
		require.NoError(t, err, "after operation %d failed", failAt)
		require.True(t, complete, "after operation %d failed", failAt)
		requireComplete(t, f, name, h)
	}
}

// TestCrashLeavesCompleteFileOrNone crashes at each operation. The disk keeps an arbitrary part of
// the unsynced data.
func TestCrashLeavesCompleteFileOrNone(t *testing.T) {
	h, chunks := smallStream(t)
	outcomes := map[string]int{}
	for seed := range uint64(30) {
		ended := false // true when failAt is past the last operation
		for failAt := 1; !ended; failAt++ {
			f := newFaultyFiles()
			f.failAt = failAt
			f.stays = true
			f.short = true
			_, complete, _ := receiveInto(f, chunks)
			ended = f.ops < failAt

			// Crash, then reopen the directory on whatever the disk kept.
			rng := rand.New(rand.NewPCG(seed, uint64(failAt)))
			after := newFaultyFiles()
			after.MemFS = f.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng})
			d, err := OpenDirectory(after, testDirectory)
			require.NoError(t, err)
			names, err := d.List()
			require.NoError(t, err)
			require.Len(t, listFiles(t, after), len(names),
				"temporary files are left; seed %d, operation %d", seed, failAt)
			if complete {
				require.Len(t, names, 1, "seed %d, operation %d", seed, failAt)
			}
			for _, name := range names {
				requireComplete(t, after, name, h)
			}
			outcomes[fmt.Sprintf("complete %v, %d files", complete, len(names))]++
		}
	}
	// The three outcomes: Commit succeeded and the file exists; Commit didn't succeed and there is
	// no file; Commit didn't succeed, but the file exists because the crash came after the rename.
	assert.Len(t, outcomes, 3, "the test must reach a file without a Commit that returned: %v", outcomes)
}
