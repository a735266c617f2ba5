// Storage: where received snapshots are kept until they are installed.

package snapshot

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// Storage keeps received snapshots as named files. It is safe for concurrent use. Implementations:
// Directory and Memory.
type Storage interface {
	// Create starts a new file, which gets its name when it is committed. Errors: fs.ErrExist if
	// the name is in use, even by an uncommitted file; ErrInvalidName; disk errors.
	Create(name string) (Writer, error)

	// Open opens a committed file for reading. Errors: fs.ErrNotExist, ErrInvalidName, disk errors.
	Open(name string) (io.ReadCloser, error)

	// Remove removes a committed file. It is not an error if the file doesn't exist. The file may
	// reappear after a crash. Errors: ErrInvalidName, disk errors; Remove may then be retried.
	Remove(name string) error

	// List returns the names of all committed files in ascending order. Any error comes from the
	// disk.
	List() ([]string, error)
}

// Writer writes one snapshot file. It is not safe for concurrent use. Either Commit or Discard must
// be called, exactly once.
type Writer interface {
	// Write appends to the file. After an error, the file can't be completed; call Discard.
	io.Writer

	// Commit makes the file durable under its name. On error, the file is removed, provided the
	// disk still works.
	Commit() error

	// Discard removes the file. If it fails, leftovers are removed at the next startup.
	Discard() error
}

// ErrInvalidName reports a name that can't be used for a snapshot file.
var ErrInvalidName = errors.New("snapshot: invalid file name: use up to 128 characters from a-z, 0-9 and -")

// maxNameBytes limits the length of a name. Even with a temporary file's suffix, a name stays below
// file system limits.
const maxNameBytes = 128

// checkName restricts names to letters, digits and dashes, so they can't escape the directory or
// look like temporary files.
func checkName(name string) error {
	isForbidden := func(c rune) bool {
		isLetter := 'a' <= c && c <= 'z'
		isDigit := '0' <= c && c <= '9'
		return !isLetter && !isDigit && c != '-'
	}
	if name == "" || len(name) > maxNameBytes || strings.ContainsFunc(name, isForbidden) {
		return fmt.Errorf("%w, not %.140q", ErrInvalidName, name)
	}
	return nil
}
