// Crash tests. They copy a running engine's files to get what a killed process would leave behind.

package stage1a_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tinykv/internal/explain"
	"tinykv/kv/engine"
	"tinykv/kv/engine/enginetest"
)

// copyFiles copies an engine's files, except for badger's lock file, and returns the new directory.
func copyFiles(t *testing.T, dir string) string {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "copy")
	require.NoError(t, os.CopyFS(copied, os.DirFS(dir)), "copying the engine's files")
	require.NoError(t, os.RemoveAll(filepath.Join(copied, "LOCK")))
	return copied
}

// TestSyncedWritesSurviveACrash crashes the engine after each synced write. After a restart, the
// engine must have everything that was written before the crash.
func TestSyncedWritesSurviveACrash(t *testing.T) {
	h := suite.Begin(t, enginetest.Durable)
	model := enginetest.Model{}

	// A crash is simulated by copying the files while the engine is open. The copies are opened at
	// the end.
	type crash struct {
		restarted *enginetest.Harness
		want      map[engine.CF][]enginetest.Pair
	}
	var crashes []crash
	crashNow := func() {
		t.Helper()
		want := map[engine.CF][]enginetest.Pair{}
		for _, cf := range engine.CFs {
			want[cf] = model.Pairs(cf, "", "")
		}
		restarted := h.Copy(copyFiles(t, h.Dir), "kill the process", "reopen the directory")
		crashes = append(crashes, crash{restarted, want})
	}

	for i := range 5 {
		ops := []engine.Op{
			enginetest.Put(engine.Default, fmt.Sprint("key ", i), "v"),
			enginetest.Put(engine.Lock, "last", fmt.Sprint(i)),
		}
		if i == 3 { // one batch also deletes "key 1" and "key 2"
			ops = append(ops, enginetest.DeleteRange(engine.Default, "key 1", "key 3"))
		}
		h.WriteSynced(ops...)
		model.Apply(ops...)
		crashNow()
	}

	// An empty synced batch makes earlier buffered writes durable.
	buffered := enginetest.Put(engine.Write, "buffered", "1")
	h.Write(buffered)
	model.Apply(buffered)
	if err := h.TryWrite(engine.Synced); err != nil {
		h.Fail("no error: an empty Synced batch acts as a sync", explain.Error(err))
	}
	crashNow()
	h.Close()

	for _, c := range crashes {
		c.restarted.Reopen()
		s := c.restarted.Snapshot()
		for _, cf := range engine.CFs {
			s.WantPairs(cf, "", "", c.want[cf]...)
		}
		s.Close()
		c.restarted.Close()
	}
}

// TestTornBatchIsDropped writes two batches. It then makes copies of the engine's files in which
// only a prefix of the second batch has reached the log, as if the engine had crashed during the
// write. Each copy must open and contain either all of the second batch or none of it.
func TestTornBatchIsDropped(t *testing.T) {
	h := suite.Begin(t, enginetest.BatchAtomic)
	h.WriteSynced(enginetest.Put(engine.Default, "a", "1"), enginetest.Put(engine.Default, "z", "1"))
	before := logSizes(t, h.Dir)
	var puts []engine.Op
	for i := range 12 {
		puts = append(puts, enginetest.Put(engine.CFs[i%3], fmt.Sprintf("batch %02d", i), strings.Repeat("x", 40)))
	}
	h.WriteSynced(append(puts, enginetest.Delete(engine.Default, "a"))...)

	// The last batch occupies bytes [from, to) of one log.
	var log string
	var from, to int64
	for name, size := range explain.InOrder(logSizes(t, h.Dir)) {
		if size > before[name] {
			log = name
			from, to = before[name], size
		}
	}
	if log == "" {
		t.Skip("writing a batch does not grow the engine's log")
	}

	// The copies keep 0/6, 1/6, ..., 6/6 of these bytes.
	const cuts = 6
	var copies []*enginetest.Harness
	for i := range int64(cuts + 1) {
		kept := (to - from) * i / cuts
		dir := copyFiles(t, h.Dir)
		zeroRange(t, filepath.Join(dir, log), from+kept, to)
		torn := h.Copy(dir,
			"copy the engine's files as a crash would leave them",
			fmt.Sprintf("keep %d of the %d bytes that the last batch added to the log, "+
				"as if the rest had not been written", kept, to-from),
			"open the copy")
		copies = append(copies, torn)
	}
	h.Close()

	dropped := 0
	for _, torn := range copies {
		torn.Reopen()
		if !hasLastBatch(t, torn, puts) {
			dropped++
		}
		torn.Close()
	}
	if dropped == 0 {
		t.Fatal("the test did not tear any batch")
	}
}

// hasLastBatch reports whether the engine has the last batch from TestTornBatchIsDropped: the puts
// and the deletion of "a". It fails the test if the engine has only part of that batch or is
// missing the first batch.
func hasLastBatch(t *testing.T, h *enginetest.Harness, puts []engine.Op) bool {
	t.Helper()
	s := h.Snapshot()
	h.Rule = enginetest.ReadsNewest
	found := 0
	for _, op := range puts {
		got, err := s.Get(op.CF, string(op.Key))
		switch {
		case err == nil:
			found++
		case !errors.Is(err, engine.ErrNotFound):
			h.Fail("the value, or engine.ErrNotFound", explain.Value(got, err))
		}
	}
	got, err := s.Get(engine.Default, "a")
	deleted := errors.Is(err, engine.ErrNotFound)
	if err != nil && !deleted {
		h.Fail(`the value "1", or engine.ErrNotFound: the last batch deletes it`, explain.Value(got, err))
	}

	h.Rule = enginetest.BatchAtomic
	all := found == len(puts) && deleted
	nothing := found == 0 && !deleted
	if !all && !nothing {
		h.Fail("all 12 puts and the delete of the last batch, or none of them",
			fmt.Sprintf("%d of the 12 puts, delete applied: %v", found, deleted))
	}

	h.Rule = enginetest.Durable
	s.WantValue(engine.Default, "z", "1") // the first batch was synced, and the log is cut after it
	s.Close()
	return all
}

// zeroRange overwrites bytes [from, to) of a file with zeros. The engine preallocates its log, so
// unwritten bytes are zero.
func zeroRange(t *testing.T, path string, from, to int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	_, err = f.WriteAt(make([]byte, to-from), from)
	require.NoError(t, err)
}

// logSizes returns the size of each log, excluding trailing zeros.
func logSizes(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
	require.NoError(t, err)
	sizes := map[string]int64{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		sizes[filepath.Base(file)] = int64(len(bytes.TrimRight(data, "\x00")))
	}
	return sizes
}
