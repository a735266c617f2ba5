// Garbage collection of old versions: what a client does before the stores may delete them.

package client

import (
	"context"
	"errors"
	"math"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

const (
	// gcWorker is the name that TiKV's scheduler uses for garbage collection.
	gcWorker = "gc_worker"
	// maxScannedLocks limits the locks returned per request.
	maxScannedLocks = 1024
)

// CollectGarbage allows the stores to delete versions that were replaced at or before timestamp
// upTo. It first resolves locks left by dead clients.
//
// It returns the new safe point, the timestamp up to which the stores may now delete. The safe
// point is below upTo if upTo is in the future, if an older transaction still holds locks, or if
// a service such as a backup is holding it back.
func (c *Client) CollectGarbage(ctx context.Context, upTo uint64) (safePoint uint64, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	stores := txnStores{c}
	now, err := stores.Timestamp(ctx)
	if err != nil {
		return 0, err
	}
	// Never go past the current time. A transaction may still commit at any later timestamp, using
	// locks that it writes only after the scan below.
	upTo = min(upTo, now)

	// Register this collection with the scheduler, with no time limit. The scheduler responds with
	// the earliest timestamp at which any service is still reading.
	held, err := c.scheduler.HoldSafePoint(ctx, gcWorker, upTo, math.MaxInt64)
	if err != nil {
		return 0, err
	}
	scan := func(ctx context.Context, start []byte, maxTS uint64) ([]*txn.KeyIsLockedError, []byte, bool, error) {
		return stores.scanLocks(ctx, ScanOptions{Start: start}, maxTS, maxScannedLocks)
	}
	safePoint, err = percolator.SafePoint(ctx, stores, scan, min(upTo, held))
	if err != nil {
		return 0, err
	}
	return safePoint, c.scheduler.AdvanceSafePoint(ctx, safePoint)
}

// scanLocks returns up to limit locks in the region containing scan.Start, from transactions that
// began at or before upTo. It also returns the key to resume from and whether the scan continues.
func (s txnStores) scanLocks(
	ctx context.Context, scan ScanOptions, upTo uint64, limit int,
) (locks []*txn.KeyIsLockedError, next []byte, more bool, err error) {
	build := func(_ regionLocation, kv *kvrpcpb.Context) request {
		return kvScanLock(&kvrpcpb.ScanLockRequest{
			Context:    kv,
			StartKey:   scan.Start,
			MaxVersion: upTo,
			Limit:      uint32(limit),
		})
	}
	res, at, err := s.c.call(ctx, "scan locks", reads, s.findScan(scan), build)
	if err == nil {
		err = toTxnError(upTo, keyErrors(res)...)
	}
	if errors.Is(err, ErrTooLarge) && limit > 1 {
		return s.scanLocks(ctx, scan, upTo, limit/2)
	}
	if err != nil {
		return nil, nil, false, err
	}
	for _, l := range res.(*kvrpcpb.ScanLockResponse).GetLocks() {
		locks = append(locks, &txn.KeyIsLockedError{Key: l.GetKey(), Lock: toLock(l)})
	}
	if n := len(locks); n == limit { // the region may have more
		return locks, scan.after(locks[n-1].Key), true, nil
	}
	keys, err := userRange(at.Region.Range)
	if err != nil {
		return nil, nil, false, err
	}
	next, more = scan.nextRegion(keys)
	return locks, next, more, nil
}
