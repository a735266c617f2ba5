// Options for Open.

package badger

import "log/slog"

// Options configures a store. The zero value is suitable for a server.
type Options struct {
	Logger *slog.Logger // if nil, errors are written to standard error

	// Advice is appended to every error about corrupt files and tells the operator what to do. If
	// it is empty, the errors recommend restoring a backup.
	Advice string

	// Fatal is called when the disk reports an error. It must not return. If it is nil, the engine
	// logs the error and terminates the process. Tests supply their own function.
	Fatal func(error)

	// NoCompaction keeps badger from compacting tables. It is meant for tests with small stores:
	// badger's compactor starts by sleeping for up to a second, and Close waits for it. Without
	// compaction, reads get slower with each new table.
	NoCompaction bool
}
