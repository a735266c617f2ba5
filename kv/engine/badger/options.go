// What a caller may choose, with or without cgo.

package badger

import (
	"errors"
	"log/slog"
)

// Options of a store. The zero value is right for a server.
type Options struct {
	Logger *slog.Logger // nil: errors to the standard error

	// Advice is appended to each error about damaged files, and tells the operator what to do.
	// Empty: restore a backup.
	Advice string

	// Fatal is called when the disk reports an error. It must not return. Nil: log the error and
	// end the process. Tests use their own.
	Fatal func(error)

	// NoCompaction keeps badger from compacting tables. It is for tests with small stores: badger's
	// compactor begins with a sleep of up to a second, and Close waits for it. Reads get slower
	// with each table.
	NoCompaction bool
}

// ErrNoCgo: the program was built without cgo, which badger needs for its compression. Install a C
// compiler and build with CGO_ENABLED=1, or choose another engine.
var ErrNoCgo = errors.New(
	"badger: built without cgo: install a C compiler and build with CGO_ENABLED=1, or use --engine pebble")
