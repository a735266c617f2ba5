// The mark is a pair in the raw column family "lock" that exists while a restore is unfinished. Its
// value identifies the backup and the run that is restoring it:
//
//	cluster 7318 at timestamp 4521, run 9934
//
// A run may be suspended while the user starts another one, which replaces the mark with its own
// and eventually removes it. From then on clients may write. So a run checks the mark before each
// of its writes.

package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"tinykv/kv/client"
)

// markKey is the mark's key.
var markKey = []byte("\xff\xffunfinished restore")

// These errors stop a run that no longer owns the mark.
var (
	errTakenOver = errors.New("another run has taken over this restore")
	errFinished  = errors.New("another run has finished this restore")
)

// markPrefix returns the part of the mark that identifies a backup.
func markPrefix(m *Manifest) []byte {
	return fmt.Appendf(nil, "cluster %d at timestamp %d, run ", m.ClusterID, m.TS)
}

// claim replaces found, the mark that checkCluster returned, with this run's mark. If found is nil,
// claim also checks that the cluster is still empty.
func (j Job) claim(ctx context.Context, found []byte) error {
	swap := client.Swap{Key: markKey, ExpectAbsent: found == nil, Expected: found, Value: j.mark}
	err := j.retry(ctx, func() error {
		// A retry may find the mark from an earlier attempt, so checkMark determines the outcome.
		_, err := j.raw(RawLock).CompareAndSwap(ctx, swap)
		return err
	})
	if err != nil {
		return fmt.Errorf("%w; %s", err, adviseRestore(err))
	}

	// The swap also succeeds if another run has started and finished since checkCluster.
	var emptyErr error
	if found == nil {
		emptyErr = j.checkEmpty(ctx)
	}
	if err := j.insist(ctx, j.checkMark); err != nil {
		return err
	}
	if emptyErr != nil {
		// If the mark stayed, the next run would resume the restore and overwrite the data.
		return errors.Join(emptyErr, j.insist(ctx, j.removeMark))
	}
	return nil
}

// checkMark returns errFinished if the cluster has no mark, and errTakenOver if it has another
// run's mark.
func (j Job) checkMark(ctx context.Context) error {
	found, marked, err := j.raw(RawLock).Get(ctx, markKey)
	switch {
	case err != nil:
		return err
	case !marked:
		return errFinished
	case !bytes.Equal(found, j.mark):
		return errTakenOver
	}
	return nil
}

func (j Job) removeMark(ctx context.Context) error { return j.raw(RawLock).Delete(ctx, markKey) }
