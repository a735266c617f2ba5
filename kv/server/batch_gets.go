// Request batching: a frame's point gets for one region run as one job, on one snapshot. See
// doc/optimizations/request-batching.md.
//
// Each get still goes through its own handler, so it has its own errors, deadline and metrics. The
// handler finds the shared snapshot through sharingStorage.

package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/server/fastcommit"
	"tinykv/kv/txn"
	"tinykv/proto/kvrpcpb"
)

// batchPatience is how long a job may keep its gets waiting. A get takes microseconds, unless it
// waits for a lock, a fast commit, memory or the disk.
const batchPatience = time.Millisecond

var errWouldWait = errors.New("the request would have to wait")

// readyForSnapshot reports whether a request is a point get that may read any snapshot taken from
// now on. For a transactional get, it records the timestamp and looks for fast commits, as
// [Server.query] does before its snapshot. It never waits.
func (s *Server) readyForSnapshot(req *batchRequest) bool {
	if s.batching == nil {
		return false
	}
	var get interface {
		GetVersion() uint64
		GetContext() *kvrpcpb.Context
	}
	var read fastcommit.Span
	switch {
	case req.GetGet() != nil:
		get, read.Keys = req.GetGet(), [][]byte{req.GetGet().GetKey()}
	case len(req.GetBatchGet().GetKeys()) == 1: // this is how our client sends a get
		get, read.Keys = req.GetBatchGet(), req.GetBatchGet().GetKeys()
	default:
		return req.GetRawGet() != nil
	}
	dontAsk := func() (uint64, error) { return 0, errWouldWait }
	err := s.timestamps.Admit(txn.Reading(get.GetVersion()), s.scheduler.estimate(), dontAsk)
	return err == nil && !s.fastCommits.MustWait(get.GetContext().GetRegionId(), read)
}

// runGets runs gets one after another, on one snapshot. If the store has no lease, or once
// batchPatience has passed, those that haven't started run concurrently instead, each on a snapshot
// of its own.
func (b *batchSession) runGets(gets []pendingRequest) {
	var started atomic.Int64
	unstarted := func(yield func(pendingRequest) bool) {
		for {
			i := int(started.Add(1)) - 1
			if i >= len(gets) || !yield(gets[i]) {
				return
			}
		}
	}
	b.running.Add(1) // the stream must not end before disband has run
	disband := func() {
		defer b.running.Done()
		for p := range unstarted {
			b.assign(func() { b.run(p) })
		}
	}
	timer := time.AfterFunc(batchPatience, disband)

	if shared := b.server.share(gets); shared != nil {
		defer shared.Snapshot.Close()
		for p := range unstarted {
			shared.offered = true
			p.ctx = context.WithValue(p.ctx, sharedKey{}, shared)
			b.run(p)
		}
	}
	if timer.Stop() {
		disband()
	}
}

// share returns a snapshot for several gets in one region, or nil if each must take its own.
func (s *Server) share(gets []pendingRequest) *sharedSnapshot {
	defer s.logPanic("LocalSnapshot")
	contexts := make([]*kvrpcpb.Context, len(gets))
	for i, p := range gets {
		contexts[i] = p.rc
	}
	now := s.now()
	snap, admit := s.batching.LocalSnapshot(contexts)
	if snap == nil {
		return nil
	}
	return &sharedSnapshot{Snapshot: snap, admit: admit, now: now}
}

// sharedSnapshot is the snapshot of one job. Only that job's goroutine uses it.
type sharedSnapshot struct {
	engine.Snapshot
	admit   func() error // see batchingStorage
	now     uint64       // Server.now, from just before the snapshot was taken
	offered bool         // the current get hasn't taken it yet
}

// Close does nothing, because the next get needs the snapshot.
func (*sharedSnapshot) Close() error { return nil }

// sharedKey is the context key for a get's sharedSnapshot.
type sharedKey struct{}

// sharingStorage is the Storage that handlers use.
type sharingStorage struct {
	Storage
	now func() uint64 // Server.now
}

// Snapshot returns the shared snapshot to a get in a job, but only once: a get that has waited for
// a lock needs a newer one. It doesn't return it in a later second either, because a raw get must
// not compare an old snapshot with a newer time; see raw_read.go.
func (s sharingStorage) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	if shared, ok := ctx.Value(sharedKey{}).(*sharedSnapshot); ok && shared.offered {
		shared.offered = false
		if shared.now == s.now() {
			if err := shared.admit(); err != nil {
				return nil, err
			}
			return shared, nil
		}
	}
	return s.Storage.Snapshot(ctx, rc)
}
