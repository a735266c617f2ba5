// The sweep removes expired pairs from disk in the background, a few at a time.

package server

import (
	"context"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raw"
	"tinykv/proto/kvrpcpb"
)

const (
	// sweepPairs is how many pairs one step reads: a few milliseconds of work. Deletes for that
	// many keys of size raw.MaxKeySize must fit in one log entry.
	sweepPairs = 512
	// sweepInterval is the time between steps. It leaves most of a CPU free for requests.
	sweepInterval = 20 * time.Millisecond
)

// SweepEvery sweeps regions periodically until ctx ends. contexts returns one request context per
// region to sweep. SweepEvery calls it before each sweep, because leaders change.
func (s *Server) SweepEvery(ctx context.Context, interval time.Duration, contexts func() []*kvrpcpb.Context) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, rc := range contexts() {
			removed, err := s.SweepExpired(ctx, rc)
			if err != nil && ctx.Err() == nil {
				s.log.Warn("the sweep of expired pairs failed", "region", rc.GetRegionId(),
					"err", err, "removed", removed)
			} else if removed > 0 {
				s.log.Info("removed expired pairs", "region", rc.GetRegionId(), "removed", removed)
			}
		}
	}
}

// SweepExpired removes the expired raw pairs from the region in rc and returns how many it removed.
// It rereads each pair under its latch, so it never removes one that was written in the meantime.
// An error doesn't undo earlier removals. Errors: any error from the storage, engine.ErrCorrupt,
// ctx's error.
func (s *Server) SweepExpired(ctx context.Context, rc *kvrpcpb.Context) (removed int, err error) {
	for _, cfName := range []string{"default", "lock", "write"} {
		n, err := s.sweepCF(ctx, rc, cfName)
		removed += n
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// sweepCF is SweepExpired for one column family.
func (s *Server) sweepCF(ctx context.Context, rc *kvrpcpb.Context, cfName string) (removed int, err error) {
	pause := time.NewTicker(sweepInterval)
	defer pause.Stop()
	var start []byte
	for {
		n, next, err := s.sweepStep(ctx, rc, cfName, start)
		removed += n
		if err != nil || next == nil {
			return removed, err
		}
		start = next
		select {
		case <-pause.C:
		case <-ctx.Done():
			return removed, ctx.Err()
		}
	}
}

// sweepStep reads the next pairs, beginning at start, and removes the expired ones. next is where
// to resume, or nil at the end.
func (s *Server) sweepStep(
	ctx context.Context, rc *kvrpcpb.Context, cfName string, start []byte,
) (removed int, next []byte, err error) {
	var keys [][]byte
	now := s.now()
	err = s.read(ctx, rc, cfName, func(snap engine.Snapshot, cf engine.CF) error {
		keys, next, err = raw.FindExpired(snap, cf, start, sweepPairs, now)
		return err
	})
	if err != nil {
		return 0, nil, err
	}
	if len(keys) == 0 {
		return 0, next, nil
	}
	err = s.readModifyWrite(ctx, rc, cfName, keys, func(snap engine.Snapshot, cf engine.CF) (*engine.Batch, error) {
		batch, err := raw.DeleteExpired(snap, cf, keys, now)
		if err == nil {
			removed = batch.Len()
		}
		return batch, err
	})
	if err != nil {
		return 0, nil, err
	}
	return removed, next, nil
}
