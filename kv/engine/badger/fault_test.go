// Tests that trigger the badger defects listed in doc.go and check how this package handles them.

package badger

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Connor1996/badger"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"tinykv/internal/prerequisite"
	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
)

// fatalError writes a value of the given size and returns the disk error that terminates the
// process.
func fatalError(t *testing.T, e *Engine, bytes int) error {
	t.Helper()
	end := make(chan error, 1)
	e.fatal = func(err error) {
		end <- err
		select {} // as if the process had exited
	}
	done := make(chan error, 1)
	go func() { done <- e.Write(oneForTest("lost", strings.Repeat("x", bytes)), engine.Synced) }()
	select {
	case err := <-end:
		return err
	case err := <-done:
		require.Fail(t, "the write was acknowledged", "error %v", err)
		return nil
	}
}

// TestFailedSyncIsNotAcknowledged makes syncing badger's log fail. Badger's Commit still returns
// nil.
func TestFailedSyncIsNotAcknowledged(t *testing.T) {
	e := openToFail(t)
	r, w, err := os.Pipe() // accepts writes, but can't be synced
	require.NoError(t, err)
	defer r.Close()
	defer w.Close()
	replaceFile(t, e, ".vlog", w)
	assert.ErrorIs(t, fatalError(t, e, 10), errLostCommit)
}

// TestFailedWriteIsNotAcknowledged makes writing to badger's log fail, as it would on a full disk.
func TestFailedWriteIsNotAcknowledged(t *testing.T) {
	e := openToFail(t)
	full, err := os.OpenFile("/dev/full", os.O_RDWR, 0)
	if err != nil {
		prerequisite.Missing(t, "needs /dev/full: %v", err)
	}
	defer full.Close()
	replaceFile(t, e, ".vlog", full)
	assert.ErrorIs(t, fatalError(t, e, 10), errLostCommit)
}

// TestFailedFlushEndsTheProcess creates directories with the same names as the next table files so
// that a flush can't create its file. Badger would stop flushing, and later writes would hang.
func TestFailedFlushEndsTheProcess(t *testing.T) {
	skipIfNeverClosed(t)
	end := make(chan error, 1)
	dir := t.TempDir()
	e, err := Open(dir, Options{NoCompaction: true, Fatal: func(err error) {
		end <- err
		select {} // as if the process had exited
	}})
	require.NoError(t, err)
	for id := range 10 {
		require.NoError(t, os.Mkdir(filepath.Join(dir, fmt.Sprintf("%08x.sst", id)), 0o755))
	}
	go func() { // write until a memtable is full and has to be flushed
		value := strings.Repeat("x", 1<<20)
		for i := 0; ; i++ {
			if err := e.Write(oneForTest(fmt.Sprint(i), value), engine.Synced); err != nil {
				return
			}
		}
	}()
	assert.ErrorContains(t, <-end, "opening file")
}

// If badger can't write its manifest, it stops flushing without a message, but treats the flush as
// done and deletes the logs behind it. Writes continue until all memtables are full.
func TestFailedManifestWriteLosesNothing(t *testing.T) {
	e := openToFail(t)
	value := strings.Repeat("x", 1<<20)
	acknowledged := 0
	writeUpTo := func(n int) {
		for ; acknowledged < n; acknowledged++ {
			require.NoError(t, e.Write(oneForTest(fmt.Sprint(acknowledged), value), engine.Synced))
		}
	}

	// A memtable holds 7 values and a log 16, so the third flush is the first to pass a log.
	writeUpTo(20)
	require.Eventually(t, func() bool { return len(e.db.Tables()) == 2 }, time.Minute, 10*time.Millisecond)
	r, w, err := os.Pipe() // a pipe can't be synced
	require.NoError(t, err)
	defer r.Close()
	defer w.Close()
	replaceFile(t, e, "MANIFEST", w)
	writeUpTo(22)

	// Wait until the third flush has sent its manifest record into the pipe.
	require.NoError(t, r.SetReadDeadline(time.Now().Add(time.Minute)))
	_, err = r.Read(make([]byte, 1))
	require.NoError(t, err)
	writeUpTo(40)

	restarted := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(restarted, os.DirFS(e.dir)))
	e, err = Open(restarted, Options{NoCompaction: true})
	require.NoError(t, err)
	defer e.Close()
	s, err := e.Snapshot()
	require.NoError(t, err)
	defer s.Close()
	for i := range acknowledged {
		_, err := s.Get(engine.Default, fmt.Append(nil, i))
		assert.NoError(t, err, "write %d", i)
	}
}

// TestOldSnapshotFindsItsKeys checks that our point read, unlike badger's own, doesn't miss keys in
// an old snapshot.
func TestOldSnapshotFindsItsKeys(t *testing.T) {
	e := openForTest(t)
	const keys, rounds = 400, 16
	key := func(i int) []byte { return fmt.Appendf(nil, "k%04d", i) }
	var b engine.Batch
	for i := range keys {
		b.Put(engine.Default, key(i), []byte("old"))
	}
	require.NoError(t, e.Write(&b, engine.Synced))
	s, err := e.Snapshot()
	require.NoError(t, err)
	defer s.Close()

	// Overwrite the keys with more data than a memtable holds so that the old and new versions end
	// up in different tables.
	rng := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, 2<<10)
	for range rounds {
		b.Reset()
		for i := range keys {
			enginetest.Noise(rng, value)
			b.Put(engine.Default, key(i), value)
		}
		require.NoError(t, e.Write(&b, engine.Synced))
	}

	// The snapshot must still find every old value. Misses by badger's own Get are only logged.
	missed := 0
	for i := range keys {
		_, err := s.(*snapshot).txn.raw.Get(EncodeKey(engine.Default, key(i)))
		if errors.Is(err, badger.ErrKeyNotFound) {
			missed++
		}
		got, err := s.Get(engine.Default, key(i))
		require.NoError(t, err, "Get(%q)", key(i))
		require.Equal(t, "old", string(got), "Get(%q)", key(i))
	}
	t.Logf("badger's own point read missed %d of %d keys", missed, keys)
}

// TestFlippedValueIsFound changes a stored value but not its checksum.
func TestFlippedValueIsFound(t *testing.T) {
	e := openForTest(t)
	key := EncodeKey(engine.Default, []byte("k"))
	stored := encodeValue(key, []byte("value"))
	stored[len(stored)-1] ^= 1
	require.NoError(t, e.db.Update(func(txn *badger.Txn) error { return txn.Set(key, stored) }))
	s, err := e.Snapshot()
	require.NoError(t, err)
	defer s.Close()
	_, err = s.Get(engine.Default, []byte("k"))
	assert.ErrorIs(t, err, engine.ErrCorrupt, "Get of a flipped value")
	it, err := s.Iterator(engine.Default, engine.IterOptions{})
	require.NoError(t, err)
	assert.False(t, it.First(), "iterator over a flipped value, and no move after it")
	assert.ErrorIs(t, it.Err(), engine.ErrCorrupt)
	assert.False(t, it.Next(), "iterator over a flipped value, and no move after it")
	assert.ErrorIs(t, it.Close(), engine.ErrCorrupt, "close of an iterator that failed")
}

// TestHugeRangeDeleteIsRefused deletes a range with more keys than one transaction can hold.
func TestHugeRangeDeleteIsRefused(t *testing.T) {
	e := openForTest(t)
	key := func(i int) []byte { return fmt.Appendf(nil, "%0*d", engine.MaxKeySize, i) } // padded to MaxKeySize
	const keys = engine.MaxBatchSize/engine.MaxKeySize + 1

	// Write the keys in several batches.
	for i := 0; i < keys; {
		var b engine.Batch
		for ; i < keys && b.Size() < engine.MaxBatchSize/2; i++ {
			b.Put(engine.Default, key(i), nil)
		}
		require.NoError(t, e.Write(&b, engine.Synced))
	}

	// A single range delete of all keys is rejected, but each half of the range can be deleted.
	var b engine.Batch
	b.DeleteRange(engine.Default, nil, nil)
	require.ErrorIs(t, e.Write(&b, engine.Synced), engine.ErrTooLarge)
	for _, half := range [][2][]byte{{nil, key(keys / 2)}, {key(keys / 2), nil}} {
		b.Reset()
		b.DeleteRange(engine.Default, half[0], half[1])
		require.NoError(t, e.Write(&b, engine.Synced))
	}
	size, err := e.ApproximateSize(engine.Default, nil, nil)
	require.NoError(t, err)
	assert.Zero(t, size)
}

// Badger ignores write errors in a transaction that overflows its log buffer, so several ranges
// must not add up to such a transaction.
func TestRangeDeletesThatAreHugeTogetherAreRefused(t *testing.T) {
	e := openForTest(t)
	key := func(i int) []byte { return fmt.Appendf(nil, "%0*d", engine.MaxKeySize, i) } // padded to MaxKeySize
	const keys = engine.MaxBatchSize / engine.MaxKeySize * 2 / 3                        // per column family

	var deleteAll engine.Batch
	for _, cf := range []engine.CF{engine.Default, engine.Write} {
		var b engine.Batch
		for i := range keys {
			b.Put(cf, key(i), nil)
		}
		require.NoError(t, e.Write(&b, engine.Synced))
		deleteAll.DeleteRange(cf, nil, nil)
	}

	require.ErrorIs(t, e.Write(&deleteAll, engine.Synced), engine.ErrTooLarge)
	snap, err := e.Snapshot()
	require.NoError(t, err)
	defer snap.Close()
	_, err = snap.Get(engine.Default, key(0))
	assert.NoError(t, err, "a refused batch must not delete anything")
}

// openToFail opens an engine whose writes will hang, so it is never closed.
func openToFail(t *testing.T) *Engine {
	t.Helper()
	skipIfNeverClosed(t)
	e, err := Open(t.TempDir(), Options{NoCompaction: true})
	require.NoError(t, err)
	return e
}

// skipIfNeverClosed skips the test under the race detector. It is for tests that leave an engine
// open: badger's Open writes a global variable that every open engine's goroutines read.
func skipIfNeverClosed(t *testing.T) {
	if raceDetector {
		t.Skip("badger's logger is a global variable, so an open engine races with the next Open")
	}
}

func openForTest(t *testing.T) *Engine {
	t.Helper()
	e, err := Open(t.TempDir(), Options{NoCompaction: true})
	require.NoError(t, err)
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// oneForTest returns a batch that puts one pair.
func oneForTest(key, value string) *engine.Batch {
	var b engine.Batch
	b.Put(engine.Default, []byte(key), []byte(value))
	return &b
}

// replaceFile replaces badger's open file whose name ends in suffix with f, keeping the same file
// descriptor.
func replaceFile(t *testing.T, e *Engine, suffix string, f *os.File) {
	t.Helper()
	const fds = "/proc/self/fd"
	entries, err := os.ReadDir(fds)
	if err != nil {
		prerequisite.Missing(t, "needs %s: %v", fds, err)
	}
	for _, entry := range entries {
		target, err := os.Readlink(filepath.Join(fds, entry.Name()))
		if err != nil || filepath.Dir(target) != e.dir || !strings.HasSuffix(target, suffix) {
			continue
		}
		var fd int
		_, err = fmt.Sscan(entry.Name(), &fd)
		require.NoError(t, err)
		require.NoError(t, unix.Dup2(int(f.Fd()), fd))
		unix.CloseOnExec(fd)
		return
	}
	t.Fatalf("badger has no file *%s open in %s", suffix, e.dir)
}
