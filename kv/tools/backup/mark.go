// The mark is a pair in the raw column family "lock" that exists while a restore is unfinished. Its
// value identifies the backup and the run that is restoring it:
//
//	cluster 7318 at timestamp 4521, run 9934
//
// A run may be suspended while the user starts another one, which replaces the mark with its own
// and eventually removes it. From then on clients may write. So a run checks the mark before each
// batch.
//
// A run that finds no mark can't simply write one, because a whole restore may have come and gone
// since it saw the empty cluster. That mark would let the next run overwrite the data. So the run
// first writes a provisional mark, which entitles no run to anything, and checks the cluster again.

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

// provisionalPrefix begins a provisional mark. The rest of it is the mark that will replace it.
const provisionalPrefix = "provisional: "

// markPrefix returns the part of the mark that identifies a backup.
func markPrefix(m *Manifest) []byte {
	return fmt.Appendf(nil, "cluster %d at timestamp %d, run ", m.ClusterID, m.TS)
}

// isMark reports whether a key of the given kind is the mark's key.
func isMark(kind Kind, key []byte) bool { return kind == RawLock && bytes.Equal(key, markKey) }

// meansUnfinished reports whether a mark says that the cluster holds part of a backup. The mark is
// nil if the cluster has none.
func meansUnfinished(mark []byte) bool {
	return mark != nil && !bytes.HasPrefix(mark, []byte(provisionalPrefix))
}

// claim replaces found, the mark that checkCluster returned, with this run's mark. Unless the run
// resumes a restore, the cluster must still be empty.
func (j Job) claim(ctx context.Context, found []byte) error {
	if meansUnfinished(found) {
		return j.swapMark(ctx, found, j.mark)
	}
	provisional := append([]byte(provisionalPrefix), j.mark...)
	if err := j.swapMark(ctx, found, provisional); err != nil {
		return err
	}
	err := j.retry(ctx, func() error { return j.checkEmpty(ctx) })
	if errors.Is(err, errNotEmpty) {
		// The data may come from a run that has replaced the provisional mark with its own.
		if err := j.expectMark(ctx, provisional); err != nil {
			return err
		}
		return errors.Join(err, j.removeMark(ctx))
	}
	if err != nil {
		return err
	}
	return j.swapMark(ctx, provisional, j.mark)
}

// swapMark replaces the mark old, which is nil if there is none. If the cluster has a different
// mark, it returns the same errors as checkMark.
func (j Job) swapMark(ctx context.Context, old, mark []byte) error {
	swap := client.Swap{Key: markKey, ExpectAbsent: old == nil, Expected: old, Value: mark}
	return j.retry(ctx, func() error {
		if _, err := j.raw(RawLock).CompareAndSwap(ctx, swap); err != nil {
			return err
		}
		return j.expectMark(ctx, mark) // a swap also fails if an earlier attempt has succeeded
	})
}

// checkMark returns errFinished if the cluster has no mark, and errTakenOver if it has another
// run's mark.
func (j Job) checkMark(ctx context.Context) error { return j.expectMark(ctx, j.mark) }

// expectMark is like checkMark but for any mark.
func (j Job) expectMark(ctx context.Context, mark []byte) error {
	found, marked, err := j.raw(RawLock).Get(ctx, markKey)
	switch {
	case err != nil:
		return err
	case !marked:
		return errFinished
	case !bytes.Equal(found, mark):
		return errTakenOver
	}
	return nil
}

func (j Job) removeMark(ctx context.Context) error {
	return j.retry(ctx, func() error { return j.raw(RawLock).Delete(ctx, markKey) })
}
