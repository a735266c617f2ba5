// Verifying etcd's database before etcd starts, so that a corrupt member never votes or serves.

package etcdcheck

import (
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"tinykv/internal/sys/atomicfile"
)

// VerifyDatabase returns an error if the database doesn't have the pairs that its checksum
// describes. If mayBeCopy is true, dir may be a copy of a running scheduler whose checksum was
// copied last, so a checksum that is ahead of the database is removed instead.
func VerifyDatabase(dir string, mayBeCopy bool) error {
	want, err := loadChecksum(dir)
	if err != nil || want == (checksum{}) {
		return err
	}
	path := datadir.ToBackendFileName(dir)
	if _, err := os.Stat(path); err != nil {
		return err
	}
	found, err := readHistory(path, want.revision)
	switch {
	case err != nil:
		return &CorruptError{"database", dir, err.Error()}
	case found.compacted > want.revision: // the checksum is too old to be of use
		return nil
	case found.latest < want.revision && mayBeCopy:
		if err := os.Remove(checksumPath(dir)); err != nil {
			return err
		}
		return atomicfile.SyncDir(vfs.Default, datadir.ToMemberDir(dir))
	case found.hashes.sum != want.sum:
		return &CorruptError{"database", dir, differsFromChecksum}
	}
	return nil
}

// storedHistory is what a database says about its pairs.
type storedHistory struct {
	hashes    *pairHashes // of the pairs at the requested revision
	latest    int64       // the highest revision
	compacted int64       // earlier revisions are incomplete
}

// readHistory applies the changes in the database at path, up to a revision.
func readHistory(path string, revision int64) (h storedHistory, err error) {
	// bbolt maps the file into memory and trusts it, so corruption can cause a panic or a fault.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	database, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return h, err
	}
	defer database.Close()
	h.hashes = newPairHashes(nil)
	err = database.View(func(tx *bbolt.Tx) error {
		if compacted := tx.Bucket(schema.Meta.Name()).Get(schema.ScheduledCompactKeyName); compacted != nil {
			h.compacted = mvcc.BytesToRev(compacted).Main
		}
		return tx.Bucket(schema.Key.Name()).ForEach(func(key, value []byte) error {
			h.latest = mvcc.BytesToRev(key).Main
			var pair mvccpb.KeyValue
			err := proto.Unmarshal(value, &pair)
			if h.latest <= revision {
				h.hashes.apply(&pair, mvcc.IsTombstone(key))
			}
			return err
		})
	})
	return h, err
}
