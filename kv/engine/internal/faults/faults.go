// Package faults handles disk errors and corrupt files for the engines: see
// doc/architecture/fault-model.md.
package faults

import (
	"fmt"
	"log/slog"
	"os"
	"strings"

	"tinykv/kv/engine"
)

// Stop exits the process because the disk that holds dir reported an error. After a failed write or
// sync, the operating system may drop the data and report success the next time, so no later result
// from this disk can be trusted. Engines also call Stop if a file is missing, which counts as
// corruption. The message therefore includes advice, which says what to do about corrupt files, as
// in Damaged.
func Stop(log *slog.Logger, dir string, err error, advice string) {
	message := "the disk failed, exiting: repair the disk or free up space on it, then restart; if files are " +
		"corrupt, " + remedy(advice)
	log.Error(message, "dir", dir, "err", oneLine(err))
	os.Exit(1)
}

// Damaged returns the error for an Open that found corrupt files. The error wraps
// engine.ErrCorrupt. Its message is a single line ending with advice, which tells the operator what
// to do. If advice is empty, the message recommends restoring a backup.
func Damaged(dir string, err error, advice string) error {
	return fmt.Errorf("open %s: %w: %s; %s", dir, engine.ErrCorrupt, oneLine(err), remedy(advice))
}

func remedy(advice string) string {
	if advice == "" {
		return "start with an empty directory, and load a backup with tinykv restore"
	}
	return advice
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
