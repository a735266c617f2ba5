// RaftStore requests: Snapshot and Write, which implement kv/server's Storage, and leadership,
// membership and range changes.

package raftstore

import (
	"context"
	"errors"
	"time"

	"tinykv/kv/engine"
	"tinykv/kv/raftstore/command"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/store"
	"tinykv/kv/region"
	"tinykv/kv/region/regionpb"
	"tinykv/proto/kvrpcpb"
	"tinykv/raft"
)

// noData is the size passed to propose for a request that carries no client keys or values.
const noData = 0

// Snapshot returns a snapshot of the region that includes every write acknowledged before the call.
// A leader with a lease takes it immediately; otherwise the loop first confirms that this peer is
// still the leader. The snapshot has a Term method, which returns the leader's term. With
// replica_read, a follower can also serve the request, and Term returns 0. The caller must Close
// the snapshot. Errors: store.ClusterError, errors from package region, ctx's error.
func (s *RaftStore) Snapshot(ctx context.Context, rc *kvrpcpb.Context) (engine.Snapshot, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := regionpb.CheckContext(rc); err != nil {
		return nil, err
	}
	if snap, ok := s.byLease(rc); ok {
		s.metrics.byLease.Inc()
		s.reportUse(rc.GetRegionId())
		return s.metered(snap), nil
	}

	// Without a lease, the loop must confirm the read.
	s.metrics.byIndex.Inc()
	a, err := s.confirmRead(ctx, rc)
	if err != nil {
		return nil, err
	}

	// The answer doesn't include the range, so take it from the latest view. The region may have
	// changed or left the store since the loop answered.
	view := s.views.of(rc.GetRegionId())
	wrongTerm := rc.GetTerm() != 0 && rc.GetTerm() != a.term
	if view == nil || wrongTerm {
		_ = a.snapshot.Close()
		return nil, &region.StaleCommandError{}
	}
	epoch := regionpb.ToEpoch(rc.GetRegionEpoch())
	if epoch != (region.Epoch{}) && view.Region.Epoch != epoch {
		_ = a.snapshot.Close()
		return nil, &region.EpochNotMatchError{Current: []region.Region{view.Region}}
	}
	return s.metered(&regionSnapshot{Snapshot: a.snapshot, region: view.Region, term: a.term}), nil
}

// Region returns the region that a request is for. Any error comes from Snapshot.
func (s *RaftStore) Region(ctx context.Context, rc *kvrpcpb.Context) (region.Region, error) {
	snap, err := s.Snapshot(ctx, rc)
	if err != nil {
		return region.Region{}, err
	}
	defer snap.Close()
	return snap.(*regionSnapshot).region, nil
}

// confirmRead queues a read and waits for the loop's answer. On success, the answer holds a
// snapshot of the whole engine, which the caller must close.
func (s *RaftStore) confirmRead(ctx context.Context, rc *kvrpcpb.Context) (answer, error) {
	c := newCaller(true)
	id := s.nextID.Add(1)
	read := store.Read{ID: id, RequestContext: contextOf(rc), AnyReplica: rc.GetReplicaRead()}
	if err := s.queue.add(queued{event: read, caller: c, kind: request}); err != nil {
		return answer{}, err
	}
	var a answer
	select {
	case a = <-c.done:
	case <-ctx.Done():
		if c.leave() {
			s.report(store.Cancel{ID: id, RegionID: read.RegionID})
			return answer{}, ctx.Err()
		}
		a = <-c.done // too late to leave: the answer is in flight
	}
	return a, a.err
}

// byLease tries to serve a read under the leader's lease, bypassing the store's loop. The result is
// a [regionSnapshot] with the view's region and term. It contains every write acknowledged before
// the call and all of the region's data. It contains no writes proposed by a later leader.
//
// The loop runs concurrently. At any moment it may split the region, install a snapshot, or apply
// entries from a new leader. byLease returns false and leaves nothing open if it can't be sure of
// its result, if the engine fails, or if rc doesn't match this store's cluster, peer, epoch or
// term. The caller then falls back to the loop.
//
// See [replica.View], s.views, s.opts.Data, [contextOf] and [RaftStore.now].
func (s *RaftStore) byLease(rc *kvrpcpb.Context) (engine.Snapshot, bool) {
	view := s.views.of(rc.GetRegionId())
	if view == nil || !view.Serves(contextOf(rc), s.opts.ClusterID, rc.GetTerm(), s.now()) {
		return nil, false
	}
	snap, err := s.opts.Data.Snapshot()
	if err != nil {
		return nil, false // the loop returns the error
	}
	// A split, a snapshot installation or a new leader may have changed the data since the view was
	// first read.
	if !view.Unchanged(s.views.of(view.Region.ID)) {
		_ = snap.Close()
		return nil, false
	}
	return &regionSnapshot{Snapshot: snap, region: view.Region, term: view.Term}, true
}

// Write replicates a batch. It returns nil once the batch is durable on a quorum and applied
// locally. The caller must not modify the batch until then, and must never modify it after an
// error. If Write returns region.UndeterminedError, the batch may or may not take effect. It never
// takes effect after store.ClusterError, any other error from package region, or an error from
// engine.Batch.Check or ctx.
//
// Even when ctx is done, Write waits until the outcome is known or this peer has lost leadership,
// because the caller releases its latches when Write returns. If Write returned earlier, another
// request could read the same keys in the same term and miss the write.
func (s *RaftStore) Write(ctx context.Context, rc *kvrpcpb.Context, batch *engine.Batch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := regionpb.CheckContext(rc); err != nil {
		return err
	}
	id := s.nextID.Add(1)
	write := store.Write{ID: id, RequestContext: contextOf(rc), Term: rc.GetTerm(), Batch: batch}
	err := s.propose(ctx, write, batch.Size())
	if err == nil {
		s.views.meter(rc.GetRegionId()).wrote(batch, countsEachOp(ctx))
	}
	return err
}

// TransferLeader starts transferring a region's leadership from this store to another peer. Errors:
// any error from package region, raft.ErrBadTransfer, ctx's error.
func (s *RaftStore) TransferLeader(ctx context.Context, regionID, to uint64) error {
	id := s.nextID.Add(1)
	return s.propose(ctx, store.TransferLeader{
		ID:             id,
		RequestContext: store.RequestContext{RegionID: regionID},
		To:             to,
	}, noData)
}

// ChangePeer adds or removes a peer in a region that this store leads. It returns nil once the
// change is applied locally. A new peer has no data yet, so the leader sends it a snapshot. Errors:
// any error from package region, including EpochNotMatchError if the region has changed since the
// caller saw it; raft.ErrConfChangePending or store.ErrNoQuorum (try again later);
// raft.ErrBadConfChange; store.ClusterError; ctx's error.
func (s *RaftStore) ChangePeer(
	ctx context.Context, rc *kvrpcpb.Context, kind raft.ConfChangeType, peer region.Peer,
) error {
	id := s.nextID.Add(1)
	return s.proposeChange(ctx, store.ChangePeer{ID: id, RequestContext: contextOf(rc), Type: kind, Peer: peer})
}

// ReplaceVoter promotes a learner and demotes a voter in a single joint change. It returns nil once
// the joint configuration is applied locally. Its errors are the same as for ChangePeer.
func (s *RaftStore) ReplaceVoter(ctx context.Context, rc *kvrpcpb.Context, voter, learner region.Peer) error {
	return s.proposeChange(ctx, store.ReplaceVoter{
		ID:             s.nextID.Add(1),
		RequestContext: contextOf(rc),
		Voter:          voter,
		Learner:        learner,
	})
}

// SplitRegion splits a region that this store leads. It returns nil once the split is applied
// locally. The new regions elect their leaders shortly afterwards. Errors: any error from package
// region; store.ErrBadSplit; store.ClusterError; ctx's error.
func (s *RaftStore) SplitRegion(ctx context.Context, rc *kvrpcpb.Context, regions []command.NewRegion) error {
	if err := regionpb.CheckContext(rc); err != nil {
		return err
	}
	id := s.nextID.Add(1)
	return s.proposeChange(ctx, store.SplitRegion{ID: id, RequestContext: contextOf(rc), Regions: regions})
}

// MergeRegion merges a region that this store leads into its left neighbour, the target, whose
// peers must be on the same stores. It returns nil once the target has taken over the region on
// this store. Until then, the region serves no requests. Errors: any error from package region,
// including EpochNotMatchError if the target has changed; store.ErrBadMerge; ctx's error.
func (s *RaftStore) MergeRegion(ctx context.Context, regionID, target uint64) error {
	id := s.nextID.Add(1)
	return s.proposeChange(ctx, store.MergeRegion{
		ID:             id,
		RequestContext: store.RequestContext{RegionID: regionID},
		Target:         target,
	})
}

// ReportRegion passes on the latest region state known to the scheduler. If this store's peer has
// been removed from the region, the store destroys the peer. A peer that missed its own removal
// shows Leaderless in its view, so the caller should ask the scheduler about such peers.
func (s *RaftStore) ReportRegion(r region.Region) { s.report(store.CurrentRegion{Region: r}) }

// ReportUnknownRegion reports that a region is unknown to the scheduler. holders lists the regions
// that now hold its keys, in key order. If the region was merged, the store destroys its peer.
func (s *RaftStore) ReportUnknownRegion(regionID uint64, holders []region.Region) {
	s.report(store.UnknownRegion{RegionID: regionID, Holders: holders})
}

// ReportDiskSpace reports whether the disks have room for long logs: see store.DiskSpace.
func (s *RaftStore) ReportDiskSpace(hasRoom bool) { s.report(store.DiskSpace{HasRoom: hasRoom}) }

const (
	// newRegionWait limits how long a change waits for the regions created by the last split. It
	// allows for an election timeout.
	newRegionWait = 3 * time.Second
	// newRegionMaxBackoff is the longest pause between attempts at such a change.
	newRegionMaxBackoff = 50 * time.Millisecond
)

// proposeChange is like propose, but for a change to a region's membership or range. It retries the
// request for up to newRegionWait while the answer is a replica.NewRegionError. That condition
// usually clears within milliseconds, but TiKV's client would back off for seconds after the error,
// and so would the scheduler.
func (s *RaftStore) proposeChange(ctx context.Context, e store.Event) error {
	end := time.Now().Add(newRegionWait)
	for pause := time.Millisecond; ; pause = min(2*pause, newRegionMaxBackoff) {
		err := s.propose(ctx, e, noData)
		if !errors.As(err, new(*replica.NewRegionError)) || time.Now().After(end) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

// propose queues a request and waits for its answer. bytes is the size of the request's data, which
// counts against the queue's limit. When ctx is done, propose cancels the request and waits for the
// outcome.
func (s *RaftStore) propose(ctx context.Context, e store.Event, bytes int) error {
	if err := s.proposals.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.proposals.Release(1)
	c := newCaller(false)
	if err := s.queue.add(queued{event: e, caller: c, kind: request, bytes: bytes}); err != nil {
		return err
	}
	select {
	case a := <-c.done:
		return a.err
	case <-ctx.Done():
	}
	id, regionID, _ := store.RequestOf(e)
	s.report(store.Cancel{ID: id, RegionID: regionID})
	if a := <-c.done; !errors.Is(a.err, store.ErrCancelled) {
		return a.err
	}
	return ctx.Err()
}

// contextOf converts a request context from its wire format.
func contextOf(rc *kvrpcpb.Context) store.RequestContext {
	return store.RequestContext{
		ClusterID: rc.GetClusterId(),
		StoreID:   rc.GetPeer().GetStoreId(),
		RegionID:  rc.GetRegionId(),
		PeerID:    rc.GetPeer().GetId(),
		Epoch:     regionpb.ToEpoch(rc.GetRegionEpoch()),
	}
}

// Contexts returns a request context for each region that this store leads, for use in requests
// issued by the process itself.
func (s *RaftStore) Contexts() []*kvrpcpb.Context {
	var contexts []*kvrpcpb.Context
	for _, v := range s.Views() {
		if v.Leads() {
			contexts = append(contexts, s.Context(&v))
		}
	}
	return contexts
}

// Context returns a request context for the peer that a view describes.
func (s *RaftStore) Context(v *replica.View) *kvrpcpb.Context {
	return &kvrpcpb.Context{
		ClusterId:   s.opts.ClusterID,
		RegionId:    v.Region.ID,
		RegionEpoch: regionpb.FromEpoch(v.Region.Epoch),
		Peer:        regionpb.FromPeer(v.Peer),
	}
}
