// The options of Open.

package badger

import "log/slog"

// Options of a store. The zero value is right for a server.
type Options struct {
	Logger *slog.Logger // if nil, errors are written to standard error

	// Advice is appended to each error about corrupt files, and tells the operator what to do.
	// If it is empty, the errors advise the operator to restore a backup.
	Advice string

	// Fatal is called when the disk reports an error. It must not return. If it is nil, the engine
	// logs the error and ends the process. Tests set their own function.
	Fatal func(error)

	// NoCompaction keeps badger from compacting tables. It is for tests with small stores: badger's
	// compactor begins with a sleep of up to a second, and Close waits for it. Without
	// compaction, reads get slower with each new table.
	NoCompaction bool
}
