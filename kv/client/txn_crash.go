// A commit whose client dies partway through, for tests and for anyone who wants to see how other
// clients handle its locks.

package client

import (
	"context"
	"errors"
	"fmt"
)

// CrashPoint is a point in a two-phase commit at which CommitAndDie stops.
type CrashPoint uint8

// The crash points.
const (
	// All keys are locked; other clients roll the transaction back once its locks expire.
	AfterPrewrite CrashPoint = iota + 1
	// The primary is committed, and so is the transaction; other clients commit the remaining keys.
	AfterPrimary
)

// errDied stops the commit in CommitAndDie. It wraps ErrUndetermined because after that error a
// transaction leaves its locks in place, just as a dead client would.
var errDied = fmt.Errorf("%w: the client has died", ErrUndetermined)

// CommitAndDie runs a two-phase commit but sends nothing after the given point, as if the process
// had been killed there. It returns nil if the commit got that far, and Commit's error otherwise.
// Either way, the transaction has ended.
func (t *Txn) CommitAndDie(ctx context.Context, after CrashPoint) error {
	t.Mode = TwoPhase
	t.stores.diesAfter = after
	if err := t.Commit(ctx); !errors.Is(err, errDied) {
		return err
	}
	return nil
}

// mortalStores behaves like watchedStores unless CommitAndDie has set diesAfter.
type mortalStores struct {
	watchedStores
	diesAfter CrashPoint // 0 if the client doesn't die
}

// CommitPrimary implements percolator.Cluster. This call follows the prewrite, so the client can
// die here after either phase.
func (s *mortalStores) CommitPrimary(
	ctx context.Context, keys [][]byte, startTS, commitTS uint64,
) (rest [][]byte, err error) {
	switch s.diesAfter {
	case AfterPrewrite:
		return nil, errDied
	case AfterPrimary:
		onlyPrimary := keys[:1]
		if _, err := s.txnStores.CommitPrimary(ctx, onlyPrimary, startTS, commitTS); err != nil {
			return nil, err
		}
		return nil, errDied
	}
	return s.txnStores.CommitPrimary(ctx, keys, startTS, commitTS)
}
