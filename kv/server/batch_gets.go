// Request batching for point gets: those of a job read one snapshot. Their handlers run one after
// another, on a copy of the Server whose storage offers that snapshot.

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

// runGets runs a job's gets on one snapshot. If the store has no lease, or once batchPatience has
// passed, those that haven't started run concurrently instead, each on a snapshot of its own.
func (b *batchSession) runGets(job []pendingRequest) {
	var started atomic.Int64
	unstarted := func(yield func(pendingRequest) bool) {
		for {
			i := int(started.Add(1)) - 1
			if i >= len(job) || !yield(job[i]) {
				return
			}
		}
	}
	b.running.Add(1) // the stream must not end before disband has run
	disband := func() {
		defer b.running.Done()
		for p := range unstarted {
			b.startAlone(p)
		}
	}
	timer := time.AfterFunc(batchPatience, disband)

	if shared := b.server.share(job); shared != nil {
		defer shared.snapshot.Close()
		s := *b.server
		s.storage = shared
		for p := range unstarted {
			shared.offered = true
			b.run(&s, p)
		}
	}
	if timer.Stop() {
		disband()
	}
}

// share returns a snapshot for a job's gets, or nil if each must take its own.
func (s *Server) share(job []pendingRequest) *sharedSnapshot {
	defer s.logPanic("LocalSnapshot")
	contexts := make([]*kvrpcpb.Context, len(job))
	for i, p := range job {
		contexts[i] = p.rc
	}
	shared := &sharedSnapshot{Storage: s.storage, now: s.now, takenAt: s.now()}
	if shared.snapshot, shared.admit = s.batching.LocalSnapshot(contexts); shared.snapshot == nil {
		return nil
	}
	shared.borrowed = borrowedSnapshot{shared.snapshot}
	return shared
}

// sharedSnapshot is the Storage of a job's gets.
type sharedSnapshot struct {
	Storage
	snapshot engine.Snapshot
	borrowed engine.Snapshot // the same, for the gets
	admit    func() error    // see batchingStorage
	now      func() uint64   // Server.now
	takenAt  uint64          // now, just before the snapshot was taken
	offered  bool            // the current get hasn't taken the snapshot yet
}

// Snapshot returns the shared snapshot, but only once to each get: one that has waited for a lock
// needs a newer one. It doesn't return it in a later second either, because a raw get must not
// compare an old snapshot with a newer time; see raw_read.go.
func (s *sharedSnapshot) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	if !s.offered || s.now() != s.takenAt {
		return s.Storage.Snapshot(ctx, rc)
	}
	s.offered = false
	if err := s.admit(); err != nil {
		return nil, err
	}
	return s.borrowed, nil
}

// borrowedSnapshot is a snapshot that its user can't close, because the next get needs it.
type borrowedSnapshot struct{ engine.Snapshot }

func (borrowedSnapshot) Close() error { return nil }
