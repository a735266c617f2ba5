// Examining etcd's write-ahead log before etcd starts.

package etcdcheck

import (
	"errors"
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

// ErrLogLost means that the log has no entries, although the database has applied some.
var ErrLogLost = errors.New("it has no entries")

// PrepareLog reports whether etcd has a log to resume from. Unlike wal.Exist, it doesn't mistake a
// read error for a missing log. etcd reports a fatal error in opening the database to log.
//
// An interrupted first start may leave a log that doesn't list any members, and etcd would wait for
// them forever. Such a member has never voted or acknowledged an entry, so PrepareLog removes its
// log and its database, and the member starts again as a new one.
func PrepareLog(dir string, log *zap.Logger) (hasLog bool, err error) {
	logDir := datadir.ToWALDir(dir)
	files, err := listLogFiles(logDir)
	if err != nil {
		return false, err
	}
	if len(files) == 0 {
		return false, removeFirstStart(dir, log)
	}
	if err := checkTail(dir, files[len(files)-1]); err != nil {
		return false, err
	}
	if len(files) > 1 { // a log that has outgrown its first file is not empty
		return true, nil
	}
	state, err := wal.Verify(zap.NewNop(), logDir, &walpb.Snapshot{})
	if errors.As(err, new(*fs.PathError)) {
		return false, err
	}
	if err != nil || state.GetTerm() > 0 { // etcd repairs or reports a corrupt log
		return true, nil
	}
	return false, removeFirstStart(dir, log)
}

// listLogFiles returns the paths of the log files in logDir, oldest first. logDir need not exist.
func listLogFiles(logDir string) (paths []string, err error) {
	entries, err := os.ReadDir(logDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".wal" {
			paths = append(paths, filepath.Join(logDir, entry.Name()))
		}
	}
	return paths, err
}

// bootstrapTerm is the term of the entries that list a new group's members. etcd may apply them
// before it has written them to its log. Every other entry comes from a leader, in a later term.
const bootstrapTerm = 1

// removeFirstStart removes what an interrupted first start has left behind, if anything. The log
// must be missing or hold no Raft state. But a log can also be lost or corrupt, so removeFirstStart
// returns ErrLogLost instead if the database has applied an entry from a leader.
func removeFirstStart(dir string, log *zap.Logger) error {
	term, err := appliedTerm(dir, log)
	if err != nil {
		return err
	}
	if term > bootstrapTerm {
		return ErrLogLost
	}
	for _, path := range []string{checksumPath(dir), datadir.ToBackendFileName(dir), datadir.ToWALDir(dir)} {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// appliedTerm returns the term of the last log entry in etcd's database, or 0 if there is none.
func appliedTerm(dir string, log *zap.Logger) (uint64, error) {
	path := datadir.ToBackendFileName(dir)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	database := backend.NewDefaultBackend(log, path)
	_, term := schema.ReadConsistentIndex(database.ReadTx()) // the first result is the entry's index
	return term, database.Close()
}
