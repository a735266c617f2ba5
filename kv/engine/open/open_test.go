// Tests for opening an engine by name: directories in use, bad directories, and the size of a new
// store. Tests that need a second process rerun the test binary as a child.

package open_test

import (
	"bufio"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/kv/engine"
	"tinykv/kv/engine/open"
)

// If these variables are set, the test binary opens a store, reports the result, and keeps the
// store open until its input ends.
const (
	childDir    = "TINYKV_TEST_DIR"
	childEngine = "TINYKV_TEST_ENGINE"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDir); dir != "" {
		child(os.Getenv(childEngine), dir)
		return
	}
	os.Exit(m.Run())
}

// child opens a store and writes one pair. It prints "open" and its memory usage in KiB, or "error"
// and the error. On success, it blocks on standard input with the store open.
func child(name, dir string) {
	e, err := open.Open(name, dir, open.Options{})
	if err != nil {
		fmt.Println("error", err)
		return
	}
	var b engine.Batch
	b.Put(engine.Default, []byte("k"), []byte("v"))
	if err := e.Write(&b, engine.Synced); err != nil {
		fmt.Println("error", err)
		return
	}
	fmt.Println("open", residentKiB())
	_, _ = bufio.NewReader(os.Stdin).ReadString('\n')
}

// residentKiB returns this process's resident memory, or 0 on a system without /proc.
func residentKiB() (kib int) {
	status, _ := os.ReadFile("/proc/self/status")
	for line := range strings.Lines(string(status)) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			_, _ = fmt.Sscan(rest, &kib)
		}
	}
	return kib
}

// startChild starts a child process that opens the named engine in dir, and returns the line it
// prints. The child exits when the test ends.
func startChild(t *testing.T, name, dir string) string {
	t.Helper()
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), childDir+"="+dir, childEngine+"="+name)
	in, err := c.StdinPipe()
	require.NoError(t, err)
	out, err := c.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, c.Start())
	t.Cleanup(func() {
		_ = in.Close()
		_ = c.Process.Kill()
		_ = c.Wait()
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err, "the child printed %q", line)
	return line
}

// forEach runs a test for every engine in this build.
func forEach(t *testing.T, test func(t *testing.T, name string)) {
	for _, name := range open.Names {
		t.Run(name, func(t *testing.T) {
			if err := open.Check(name); err != nil {
				t.Skip(err)
			}
			test(t, name)
		})
	}
}

func TestUnknownEngine(t *testing.T) {
	e, err := open.Open("rocks", t.TempDir(), open.Options{})
	assert.Error(t, err)
	assert.Nil(t, e)
	assert.ErrorContains(t, err, "pebble, badger")
}

func TestDefaultIsKnown(t *testing.T) {
	e, err := open.Open(open.Default, t.TempDir(), open.Options{})
	require.NoError(t, err)
	require.NoError(t, e.Close())
}

func TestDirectoryInUse(t *testing.T) {
	forEach(t, func(t *testing.T, name string) {
		dir := filepath.Join(t.TempDir(), "store")
		require.True(t, strings.HasPrefix(startChild(t, name, dir), "open"))
		e, err := open.Open(name, dir, open.Options{})
		assert.ErrorIs(t, err, engine.ErrInUse)
		assert.Nil(t, e)
		assert.NotContains(t, err.Error(), "\n")
		assert.ErrorContains(t, err, dir)
	})
}

func TestBadDirectory(t *testing.T) {
	forEach(t, func(t *testing.T, name string) {
		file := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(file, []byte("mine"), 0o644))
		readOnly := filepath.Join(t.TempDir(), "closed")
		require.NoError(t, os.Mkdir(readOnly, 0o555))
		dirs := []string{file, filepath.Join(file, "below"), "/proc/nothing"}
		if os.Geteuid() != 0 { // root can write anywhere
			dirs = append(dirs, readOnly)
		}
		for _, dir := range dirs {
			e, err := open.Open(name, dir, open.Options{})
			require.ErrorContains(t, err, dir)
			assert.NotContains(t, err.Error(), "\n")
			assert.NotErrorIs(t, err, engine.ErrCorrupt)
			assert.Nil(t, e)
		}
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		assert.Equal(t, "mine", string(content))
	})
}

// TestNewStoreIsSmall measures the disk and memory usage of a process with a new store and one
// pair.
func TestNewStoreIsSmall(t *testing.T) {
	const maxDiskBytes, maxMemoryKiB = 20 << 20, 64 << 10
	forEach(t, func(t *testing.T, name string) {
		dir := filepath.Join(t.TempDir(), "store")
		var kib int
		_, err := fmt.Sscanf(startChild(t, name, dir), "open %d", &kib)
		require.NoError(t, err)
		assert.LessOrEqual(t, diskBytes(t, dir), int64(maxDiskBytes))
		if !raceDetector {
			assert.LessOrEqual(t, kib, maxMemoryKiB)
		}
	})
}

// diskBytes returns the disk space used by dir. It adds up blocks instead of file sizes because
// blocks include preallocated space and exclude holes.
func diskBytes(t *testing.T, dir string) (sum int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		var st syscall.Stat_t
		if err := syscall.Lstat(path, &st); err != nil {
			return err
		}
		sum += st.Blocks * 512 // stat always counts 512-byte units
		return nil
	})
	require.NoError(t, err)
	return sum
}
