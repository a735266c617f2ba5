// Directories: how to create one durably, which ones are local or empty, and advice on errors.

package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"tinykv/internal/sys/tilde"
)

// dirFS is the part of vfs.FS that MakeDir uses. Info stands for vfs.FileInfo.
type dirFS[H Handle, Info any] interface {
	OpenDir(path string) (H, error)
	Stat(path string) (Info, error)
	MkdirAll(path string, mode os.FileMode) error
}

// MakeDir durably creates a directory and any missing parents by syncing the parent of each new
// directory. Without that sync, a power failure could lose the directory, along with all the synced
// files in it. MakeDir returns an error if CheckLocal rejects the path.
func MakeDir[H Handle, Info any](fs dirFS[H, Info], path string, mode os.FileMode) error {
	if err := CheckLocal(path); err != nil {
		return err
	}
	parent := filepath.Dir(filepath.Clean(path))
	_, err := fs.Stat(path)
	if err == nil {
		// The path exists, but an earlier call may have crashed before syncing. Ignore sync errors,
		// because the parent of a mount point may reject a sync.
		_ = SyncDir(fs, parent)
		return fs.MkdirAll(path, mode) // fails if the path is not a directory
	}
	if !errors.Is(err, os.ErrNotExist) || parent == path {
		return err
	}
	if err := MakeDir(fs, parent, mode); err != nil {
		return err
	}
	if err := fs.MkdirAll(path, mode); err != nil {
		return err
	}
	return SyncDir(fs, parent)
}

// SyncDir makes a directory's entries durable: which files it contains, and their names.
func SyncDir[H Handle](fs interface{ OpenDir(string) (H, error) }, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// volumeEntries lists what file systems, file servers and desktops put in a new volume or
// directory.
var volumeEntries = []string{
	"lost+found", ".snapshot", ".snapshots", ".zfs", ".DS_Store", ".Trashes", ".fseventsd", ".Spotlight-V100",
	".TemporaryItems", "System Volume Information", "$RECYCLE.BIN",
}

// List returns the names in a directory, except those in volumeEntries, such as lost+found, so that
// a new volume counts as empty.
func List(fs interface {
	List(string) ([]string, error)
}, path string) ([]string, error) {
	names, err := fs.List(path)
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(volumeEntries, name) }), err
}

// CheckLocal returns an error for a path such as s3://bucket/x, host:/x or ~/x. The system would
// treat it as a relative path, while the user would believe the files were elsewhere.
func CheckLocal(path string) error {
	withoutDrive := strings.TrimPrefix(path, filepath.VolumeName(path)) // "C:" on Windows is local
	first, _, hasMore := strings.Cut(withoutDrive, "/")
	if hasMore && strings.Contains(first, ":") {
		return fmt.Errorf(
			"%s is not a directory on this machine: mount that storage, or use a local directory and copy it", path)
	}
	return tilde.Check(path)
}

// RepairAdvice says what to do if a server can't read or write its files. The files may be intact,
// so it must not suggest giving them up.
const RepairAdvice = "repair the disk or fix the permissions, then restart"

// Advice says what to do if a server can't use its directory because of err. It recommends another
// directory only if err shows that the path is not a directory.
func Advice(err error) string {
	if errors.Is(err, syscall.ENOTDIR) {
		return "choose another one"
	}
	return RepairAdvice
}
