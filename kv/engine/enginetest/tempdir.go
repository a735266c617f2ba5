// Directories for the stores of tests.

package enginetest

import (
	"os"
	"syscall"
	"testing"
)

// MemoryDir returns a directory that is removed after the test. The directory is in a file system
// in memory, if that has 1 GiB free. On a disk, a test spends most of its time on syncs.
func MemoryDir(t testing.TB) string {
	t.Helper()
	const shm, minFreeBytes = "/dev/shm", 1 << 30
	var st syscall.Statfs_t
	if err := syscall.Statfs(shm, &st); err != nil || st.Bavail*uint64(st.Bsize) < minFreeBytes {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(shm, "tinykv-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
