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
	// Create starts a file, which gets its name when it is committed. Errors: fs.ErrExist if the
	// name is in use, also by an uncommitted file; ErrInvalidName; errors from the disk.
	Create(name string) (Writer, error)

	// Open opens a committed file for reading. Errors: fs.ErrNotExist, ErrInvalidName, errors from
	// the disk.
	Open(name string) (io.ReadCloser, error)

	// Remove removes a committed file. It is not an error if there is none. A crash may bring the
	// file back. Errors: ErrInvalidName, errors from the disk; Remove may then be called again.
	Remove(name string) error

	// List returns the names of all committed files in ascending order. Errors come from the disk.
	List() ([]string, error)
}

// Writer writes one snapshot file. It may be used by one goroutine. Exactly one of Commit and
// Discard must be called, once.
type Writer interface {
	// Write appends. After an error the file can't be completed: call Discard.
	io.Writer

	// Commit makes the file durable under its name. After an error the file is removed, if the disk
	// still works.
	Commit() error

	// Discard removes the file. After an error, the next start removes what is left.
	Discard() error
}

// ErrInvalidName reports a name that can't be used for a snapshot file.
var ErrInvalidName = errors.New("snapshot: invalid file name: use up to 128 characters from a-z, 0-9 and -")

// maxNameBytes limits the length of a name. Even with tempSuffix, a name stays below the limit of
// file systems.
const maxNameBytes = 128

// checkName restricts names to letters, digits and dashes, so they can't leave the directory or
// look like a temporary file.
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
