// Directories for test stores.

package enginetest

import (
	"os"
	"syscall"
	"testing"
)

// MemoryDir returns a directory that is removed after the test. It uses an in-memory file system if
// that has 1 GiB free. On a disk, a test spends most of its time syncing.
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
