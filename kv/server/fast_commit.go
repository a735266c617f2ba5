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
// Earlier leaders of the region have served reads, too. All of these had timestamps that the scheduler allocated before this
// peer was elected, so one new timestamp covers them.

package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/server/latch"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

// maxFastCommit is how far above its start a transaction may commit fast, if its client sets no limit. It bounds the harm of a
// client that reads at a timestamp of the future: transactions then need two phases.
const maxFastCommit = time.Minute

// fastCommits knows the reads that the store has served, and the fast commits in progress. Its methods may be called from any
// goroutine.
type fastCommits struct {
	timestamp func(context.Context) (uint64, error) // of the scheduler; nil: fast commits are refused
	maxReadTS atomic.Uint64
	running   atomic.Int64
	keys      *latch.Table // of the fast commits in progress

	mu      sync.Mutex
	covered map[uint64]leadership // by region: maxReadTS covers the reads of earlier leaders
}

// leadership identifies a period in which a region keeps the same leader and the same range.
type leadership struct{ term, version uint64 }

func newFastCommits(timestamp func(context.Context) (uint64, error)) *fastCommits {
	return &fastCommits{timestamp: timestamp, keys: latch.New(), covered: map[uint64]leadership{}}
}

// observe raises maxReadTS, unless ts is txn.Latest.
func (c *fastCommits) observe(ts uint64) {
	for {
		before := c.maxReadTS.Load()
		if ts <= before || ts > txn.MaxTimestamp || c.maxReadTS.CompareAndSwap(before, ts) {
			return
		}
	}
}

// beginRead must be called before a read at ts takes its snapshot. An empty list of keys means all keys. Error: that of ctx.
func (c *fastCommits) beginRead(ctx context.Context, ts uint64, keys [][]byte) error {
	c.observe(ts)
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

// options returns the fast-commit options of a prewrite, as its client has requested them. If the scheduler doesn't answer, new
// locks need two phases, but a repeated prewrite still gets the timestamp of the first one. The caller has called begin, and taken
// the snapshot afterwards.
func (c *fastCommits) options(ctx context.Context, snap engine.Snapshot, req *kvrpcpb.PrewriteRequest) txn.FastCommit {
	limit := req.GetMaxCommitTs()
	if limit == 0 {
		limit = req.GetStartVersion() + uint64(maxFastCommit.Milliseconds())<<18
	}
	if !c.coverEarlierLeaders(ctx, snap, req.GetContext()) {
		limit = 1 // below every commit timestamp
	}
	return txn.FastCommit{
		AsyncCommit: req.GetUseAsyncCommit(), Secondaries: req.GetSecondaries(), OnePC: req.GetTryOnePc(),
		MaxReadTS: c.maxReadTS.Load(), MaxCommitTS: limit,
	}
}

// coverEarlierLeaders makes sure that maxReadTS covers the reads of the region's earlier leaders.
func (c *fastCommits) coverEarlierLeaders(ctx context.Context, snap engine.Snapshot, rc *kvrpcpb.Context) bool {
	if c.timestamp == nil {
		return false
	}
	now := leadership{term: termOf(snap), version: rc.GetRegionEpoch().GetVersion()}
	c.mu.Lock()
	before, known := c.covered[rc.GetRegionId()]
	c.mu.Unlock()
	if known && before == now {
		return true
	}
	ts, err := c.timestamp(ctx)
	if err != nil {
		return false
	}
	c.observe(ts)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.covered[rc.GetRegionId()] = now
	return true
}
