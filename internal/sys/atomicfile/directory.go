// User-specified directories: which ones are local, which are empty, and what to do about errors.

package atomicfile

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"tinykv/internal/sys/tilde"
)

// volumeEntries lists what file systems, file servers and desktops put in a new volume or
// directory.
var volumeEntries = []string{
	"lost+found", ".snapshot", ".snapshots", ".zfs", ".DS_Store", ".Trashes", ".fseventsd", ".Spotlight-V100",
	".TemporaryItems", "System Volume Information", "$RECYCLE.BIN",
}

// List returns the names in a directory, except those in volumeEntries, such as lost+found, so that
// a new volume counts as empty.
func List(fs vfs.FS, path string) ([]string, error) {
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
