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
	// gcWorker is the name under which TiKV's scheduler knows garbage collection.
	gcWorker = "gc_worker"
	// maxScannedLocks is how many locks one request returns.
	maxScannedLocks = 1024
)

// CollectGarbage lets the stores delete versions that were replaced at upTo or before, and returns
// the new safe point. The safe point is below upTo if that is in the future, if an older
// transaction is still alive, or if a service such as a backup holds it back. First it ends the
// transactions of dead clients.
func (c *Client) CollectGarbage(ctx context.Context, upTo uint64) (safePoint uint64, err error) {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	stores := txnStores{c}
	now, err := stores.Timestamp(ctx)
	if err != nil {
		return 0, err
	}
	upTo = min(upTo, now) // a transaction may still commit at any later timestamp, with locks that the scan doesn't see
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

// scanLocks returns the next locks of transactions that began at upTo or before, and where the scan
// continues if there is more.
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
	if n := len(locks); n == limit { // the region can have more
		return locks, scan.after(locks[n-1].Key), true, nil
	}
	keys, err := userRange(at.Region.Range)
	if err != nil {
		return nil, nil, false, err
	}
	next, more = scan.nextRegion(keys)
	return locks, next, more, nil
}
