// Directories for the stores of tests.

package enginetest

import (
	"os"
	"syscall"
	"testing"
)

// MemoryDir returns a directory that is removed after the test. It is in memory if there is space:
// most of the time of a test on disk goes into syncs.
func MemoryDir(t testing.TB) string {
	t.Helper()
	const shm, room = "/dev/shm", 1 << 30
	var st syscall.Statfs_t
	if err := syscall.Statfs(shm, &st); err != nil || st.Bavail*uint64(st.Bsize) < room {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(shm, "tinykv-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
