// Fast commits: async and one-phase commits get their timestamp from the store. That timestamp must be above all reads that have
// missed the transaction.
//
//	reader at 30                          prewrite
//	1. maxReadTS = 30                     1. latch the keys
//	2. wait until its keys are free       2. commit timestamp = maxReadTS + 1
//	3. snapshot                           3. write, and free the keys
//
// If the reader's step 1 comes before the prewrite's step 2, the commit is above 30. Otherwise the reader waits at its step 2
// until the prewrite is in its snapshot.
//
// txn.Timestamps keeps maxReadTS and chooses the commit timestamp. This file has the waiting.

package server

import (
	"context"
	"sync/atomic"

	"tinykv/kv/engine"
	"tinykv/kv/server/latch"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

// fastCommits are the fast commits in progress. Its methods may be called from any goroutine.
type fastCommits struct {
	running atomic.Int64
	keys    *latch.Table
}

// await waits until no fast commit of the keys is in progress. An empty list of keys means all keys. Error: that of ctx.
func (c *fastCommits) await(ctx context.Context, keys [][]byte) error {
	if c.running.Load() == 0 {
		return nil
	}
	var release func()
	var err error
	if len(keys) == 0 {
		release, err = c.keys.SharedRange(ctx, nil, nil)
	} else {
		release, err = c.keys.Shared(ctx, keys...)
	}
	if err == nil {
		release()
	}
	return err
}

// begin latches the keys of a fast commit until end is called, after its write. Error: that of ctx.
func (c *fastCommits) begin(ctx context.Context, keys [][]byte) (end func(), err error) {
	c.running.Add(1)
	release, err := c.keys.Exclusive(ctx, keys...)
	if err != nil {
		c.running.Add(-1)
		return nil, err
	}
	return func() {
		release()
		c.running.Add(-1)
	}, nil
}

// prewrite executes txn.Prewrite once, with the timestamps of this store. Errors come from execute.
func (s *Server) prewrite(ctx context.Context, rc *kvrpcpb.Context, req txn.PrewriteRequest, keys [][]byte) (result txn.Prewritten, err error) {
	if req.AsyncCommit || req.OnePC {
		end, err := s.fastCommits.begin(ctx, keys)
		if err != nil {
			return result, err
		}
		defer end()
	}
	allocate := s.allocator(ctx)
	err = s.execute(ctx, rc, req.Access(), keys, func(snap engine.Snapshot) (batch *engine.Batch, err error) {
		l := txn.Leadership{RegionID: rc.GetRegionId(), Term: termOf(snap), Version: rc.GetRegionEpoch().GetVersion()}
		result, batch, err = s.timestamps.Prewrite(req, l, allocate, func(req txn.PrewriteRequest) (txn.Prewritten, *engine.Batch, error) {
			return txn.Prewrite(snap, req)
		})
		return batch, err
	})
	return result, err
}

// allocator returns a function that gets a timestamp from the scheduler, or nil without a scheduler.
func (s *Server) allocator(ctx context.Context) func() (uint64, error) {
	if s.timestamp == nil {
		return nil
	}
	return func() (uint64, error) { return s.timestamp(ctx) }
}

// admit makes later fast commits land above a command, or refuses it. Errors: those of txn.Timestamps.Admit.
func (s *Server) admit(ctx context.Context, access txn.Access) error {
	var expected uint64
	if s.expectedTimestamp != nil {
		expected = s.expectedTimestamp()
	}
	return s.timestamps.Admit(access, expected, s.allocator(ctx))
}
