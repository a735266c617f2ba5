// Examining etcd's write-ahead log before etcd starts.

package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.uber.org/zap"
)

// prepareLog reports whether etcd has a log to resume from. Unlike wal.Exist, it doesn't mistake a
// read error for a missing log.
//
// An interrupted first start may leave a log that doesn't list any members, and etcd would wait for
// them forever. Such a member has never voted or acknowledged an entry, so prepareLog removes its
// log, and the member starts again as a new one.
func prepareLog(cfg *Config) (hasLog bool, err error) {
	logDir := datadir.ToWALDir(cfg.DataDir)
	files, err := countLogFiles(logDir)
	if err != nil {
		return false, unreadable(cfg.DataDir, err)
	}
	if files != 1 { // a log that has outgrown its first file is not empty
		return files > 0, nil
	}
	state, err := wal.Verify(zap.NewNop(), logDir, &walpb.Snapshot{})
	if errors.As(err, new(*fs.PathError)) {
		return false, unreadable(cfg.DataDir, err)
	}
	if err != nil || state.GetTerm() > 0 { // etcd repairs or reports a corrupt log
		return true, nil
	}
	return false, removeEmptyLog(cfg)
}

// countLogFiles returns the number of log files in logDir, which need not exist.
func countLogFiles(logDir string) (n int, err error) {
	entries, err := os.ReadDir(logDir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".wal" {
			n++
		}
	}
	return n, err
}

// removeEmptyLog removes a log that holds no Raft state. Corruption can make a log look empty, so
// it returns an error instead if etcd's database has applied any entries.
func removeEmptyLog(cfg *Config) error {
	applied, err := appliedIndex(cfg)
	if err != nil {
		return err
	}
	if applied > 0 {
		return fmt.Errorf("the log in %s is corrupt (it has no entries): %s", cfg.DataDir, cfg.advice())
	}
	if err := os.RemoveAll(datadir.ToWALDir(cfg.DataDir)); err != nil {
		return unwritable(cfg.DataDir, err)
	}
	return nil
}

// appliedIndex returns the index of the last log entry in etcd's database, or 0 if there is none.
func appliedIndex(cfg *Config) (uint64, error) {
	exists, err := hasDatabase(cfg.DataDir)
	if err != nil || !exists {
		return 0, err
	}
	database := backend.NewDefaultBackend(newEtcdLog(cfg).zap(), datadir.ToBackendFileName(cfg.DataDir))
	index, _ := schema.ReadConsistentIndex(database.ReadTx()) // the second result is the entry's term
	return index, database.Close()
}
