// A call that times out waiting for a lock reports which lock it was. The wait consists of requests
// and backoffs, and the deadline can expire during any of them, so the transaction remembers the
// lock from the last response.

package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"tinykv/kv/client/percolator"
	"tinykv/kv/txn"
)

// watchedStores is the percolator.Cluster for a single transaction. It behaves like txnStores but
// also remembers the lock that blocked the last request.
type watchedStores struct {
	txnStores
	blocking atomic.Pointer[txn.KeyIsLockedError] // nil if the last response had no lock
}

// BatchGet implements percolator.Cluster.
func (s *watchedStores) BatchGet(ctx context.Context, keys [][]byte, read txn.Read) ([]txn.Pair, error) {
	if earlier := s.blocking.Load(); earlier != nil && slices.Contains(read.Resolved, earlier.Lock.StartTS) {
		s.blocking.Store(nil) // this read bypasses the lock
	}
	pairs, err := s.txnStores.BatchGet(ctx, keys, read)
	var blocking *txn.KeyIsLockedError
	for _, pair := range pairs {
		if locked, ok := errors.AsType[*txn.KeyIsLockedError](pair.Err); ok {
			blocking = locked
		}
	}
	s.remember(blocking, err)
	return pairs, err
}

// Prewrite implements percolator.Cluster.
func (s *watchedStores) Prewrite(ctx context.Context, req txn.PrewriteRequest) (percolator.Prewritten, error) {
	result, err := s.txnStores.Prewrite(ctx, req)
	var blocking *txn.KeyIsLockedError
	for _, part := range result.Parts {
		if len(part.Locked) > 0 {
			blocking = part.Locked[0]
		}
	}
	s.remember(blocking, err)
	return result, err
}

// LockKeys implements percolator.Cluster.
func (s *watchedStores) LockKeys(ctx context.Context, req txn.LockRequest) ([]txn.LockedKey, error) {
	values, err := s.txnStores.LockKeys(ctx, req)
	blocking, _ := errors.AsType[*txn.KeyIsLockedError](err)
	s.remember(blocking, err)
	return values, err
}

// Resolve implements percolator.Cluster. The lock's transaction has ended, so the lock no longer
// blocks.
func (s *watchedStores) Resolve(ctx context.Context, keys [][]byte, startTS, commitTS uint64) error {
	s.blocking.Store(nil)
	return s.txnStores.Resolve(ctx, keys, startTS, commitTS)
}

// UnlockKeys implements percolator.Cluster. Like Resolve, it ends the wait for a lock.
func (s *watchedStores) UnlockKeys(ctx context.Context, keys [][]byte, startTS, forUpdateTS uint64) error {
	s.blocking.Store(nil)
	return s.txnStores.UnlockKeys(ctx, keys, startTS, forUpdateTS)
}

// remember records the outcome of a request. A request that failed without encountering a lock says
// nothing about the earlier lock.
func (s *watchedStores) remember(blocking *txn.KeyIsLockedError, err error) {
	if blocking != nil || err == nil {
		s.blocking.Store(blocking)
	}
}

// explain returns the error to report for a call on the transaction. If the call timed out waiting
// for a lock, the result also wraps that lock's txn.KeyIsLockedError.
func (s *watchedStores) explain(err error) error {
	blocking := s.blocking.Swap(nil)
	timedOut := errors.Is(err, context.DeadlineExceeded)
	if !timedOut || blocking == nil || errors.As(err, new(*txn.KeyIsLockedError)) {
		return err
	}
	return fmt.Errorf("%w: %w", err, blocking)
}
