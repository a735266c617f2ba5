// The requests of a RaftStore: Snapshot and Write, which implement the Storage of kv/server, and
// the changes of leaders, members and ranges.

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

// noData is the size, for propose, of a request that carries no keys or values of clients.
const noData = 0

// Snapshot returns a snapshot of the region that contains every write acknowledged before the call.
// A leader with a lease takes it at once; otherwise the loop confirms first that this peer still
// leads. The snapshot has the method Term, which returns the term of the leader. With replica_read
// a follower serves it, too, and Term returns 0. The caller must Close it.
// Errors: store.ClusterError, errors from package region, the error of ctx.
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

	// The answer has no range, so take the range from the newest view. The region may have left the
	// store or changed since the loop has answered.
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

// Region returns the region that a request is for. Errors come from Snapshot.
func (s *RaftStore) Region(ctx context.Context, rc *kvrpcpb.Context) (region.Region, error) {
	snap, err := s.Snapshot(ctx, rc)
	if err != nil {
		return region.Region{}, err
	}
	defer snap.Close()
	return snap.(*regionSnapshot).region, nil
}

// confirmRead queues a read and waits for the loop's answer. On success the answer has a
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
		a = <-c.done // too late to leave: the answer is on its way
	}
	return a, a.err
}

// byLease tries to serve a read with the leader's lease, without the store's loop. The result is a
// [regionSnapshot] with the view's region and term. It has every write that was acknowledged before
// the call, and all data of the region. It has no write that a later leader has proposed.
//
// The loop runs concurrently. At any moment it can split the region, install a snapshot, or apply
// the entries of a new leader. byLease returns false and leaves nothing open if it can't be sure of
// its result, if the engine fails, or if rc doesn't fit this store's cluster, peer, epoch or term.
// The caller then asks the loop.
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
	// A split, an installation or a new leader can have changed the data since the first look at
	// the view.
	if !view.Unchanged(s.views.of(view.Region.ID)) {
		_ = snap.Close()
		return nil, false
	}
	return &regionSnapshot{Snapshot: snap, region: view.Region, term: view.Term}, true
}

// Write replicates a batch. It returns nil when the batch is durable on a quorum and applied here.
// The caller must not change the batch until then, and not at all after an error. After
// region.UndeterminedError the batch may take effect or not. It never takes effect after
// store.ClusterError, another error of package region, or an error of engine.Batch.Check or ctx.
//
// When ctx ends, Write still waits until the outcome is known, or until this peer has lost its
// leadership. The reason is that the caller releases its latches when Write returns. If Write
// returned earlier, another request could read the same keys in the same term, and miss the write.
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
		s.views.meter(rc.GetRegionId()).wrote(batch)
	}
	return err
}

// TransferLeader starts the transfer of a region's leadership from this store to another peer.
// Errors: any error from package region, raft.ErrBadTransfer, the error of ctx.
func (s *RaftStore) TransferLeader(ctx context.Context, regionID, to uint64) error {
	id := s.nextID.Add(1)
	return s.propose(ctx, store.TransferLeader{
		ID:             id,
		RequestContext: store.RequestContext{RegionID: regionID},
		To:             to,
	}, noData)
}

// ChangePeer adds or removes a peer of a region that this store leads. It returns nil when the
// change is applied here. A new peer has no data yet: the leader sends it a snapshot. Errors: any
// error from package region, with EpochNotMatchError if the region has changed since the caller saw
// it; raft.ErrConfChangePending, store.ErrNoQuorum: try again later; raft.ErrBadConfChange; the
// error of ctx.
func (s *RaftStore) ChangePeer(
	ctx context.Context, rc *kvrpcpb.Context, kind raft.ConfChangeType, peer region.Peer,
) error {
	id := s.nextID.Add(1)
	return s.proposeChange(ctx, store.ChangePeer{ID: id, RequestContext: contextOf(rc), Type: kind, Peer: peer})
}

// ReplaceVoter promotes a learner and demotes a voter in one joint change. It returns nil when the
// joint configuration is applied here. Errors come from ChangePeer.
func (s *RaftStore) ReplaceVoter(ctx context.Context, rc *kvrpcpb.Context, voter, learner region.Peer) error {
	return s.proposeChange(ctx, store.ReplaceVoter{
		ID:             s.nextID.Add(1),
		RequestContext: contextOf(rc),
		Voter:          voter,
		Learner:        learner,
	})
}

// SplitRegion splits a region that this store leads. It returns nil when the split is applied here.
// The new regions elect their leaders a little later. Errors: any error from package region;
// store.ErrBadSplit; the error of ctx.
func (s *RaftStore) SplitRegion(ctx context.Context, rc *kvrpcpb.Context, regions []command.NewRegion) error {
	if err := regionpb.CheckContext(rc); err != nil {
		return err
	}
	id := s.nextID.Add(1)
	return s.proposeChange(ctx, store.SplitRegion{ID: id, RequestContext: contextOf(rc), Regions: regions})
}

// MergeRegion merges a region that this store leads into its left neighbour, the target, whose
// peers must be on the same stores. It returns nil when the target has taken over the region here.
// Until then, the region serves nothing. Errors: any error from package region, with
// EpochNotMatchError if the target has changed; store.ErrBadMerge; the error of ctx.
func (s *RaftStore) MergeRegion(ctx context.Context, regionID, target uint64) error {
	id := s.nextID.Add(1)
	return s.proposeChange(ctx, store.MergeRegion{
		ID:             id,
		RequestContext: store.RequestContext{RegionID: regionID},
		Target:         target,
	})
}

// ReportRegion passes on the newest state of a region that the scheduler knows. If this store's
// peer was removed from the region, the store destroys the peer. A peer that has missed its removal
// shows Leaderless in its view, so the caller should ask the scheduler about such peers.
func (s *RaftStore) ReportRegion(r region.Region) { s.report(store.CurrentRegion{Region: r}) }

// ReportUnknownRegion reports that the scheduler doesn't know a region. holders are the regions
// that have its keys now, in key order. If the region was merged, the store destroys its peer.
func (s *RaftStore) ReportUnknownRegion(regionID uint64, holders []region.Region) {
	s.report(store.UnknownRegion{RegionID: regionID, Holders: holders})
}

// ReportDiskSpace reports whether the disks have room for long logs: see store.DiskSpace.
func (s *RaftStore) ReportDiskSpace(hasRoom bool) { s.report(store.DiskSpace{HasRoom: hasRoom}) }

const (
	// newRegionWait bounds how long a change waits for the regions of the last split. It allows for
	// an election timeout.
	newRegionWait = 3 * time.Second
	// newRegionMaxBackoff is the longest pause between two attempts of such a change.
	newRegionMaxBackoff = 50 * time.Millisecond
)

// proposeChange is propose for a change of a region's members or range. It repeats the request
// while the answer is a replica.NewRegionError. That state is usually over in milliseconds, but
// TiKV's client would pause for seconds after the error, and so would the scheduler.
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

// propose queues a request and waits for its answer. bytes is the size of the request's data, for
// the limit of the queue. When ctx ends, propose cancels the request, and waits for the outcome.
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

// contextOf converts the context of a request from its form on the wire.
func contextOf(rc *kvrpcpb.Context) store.RequestContext {
	return store.RequestContext{
		ClusterID: rc.GetClusterId(),
		StoreID:   rc.GetPeer().GetStoreId(),
		RegionID:  rc.GetRegionId(),
		PeerID:    rc.GetPeer().GetId(),
		Epoch:     regionpb.ToEpoch(rc.GetRegionEpoch()),
	}
}

// Contexts returns a request context for each region that this store leads, for requests that the
// process itself issues.
func (s *RaftStore) Contexts() []*kvrpcpb.Context {
	var contexts []*kvrpcpb.Context
	for _, v := range s.Views() {
		if v.Leads() {
			contexts = append(contexts, s.Context(&v))
		}
	}
	return contexts
}

// Context returns the context of a request to the peer that a view describes.
func (s *RaftStore) Context(v *replica.View) *kvrpcpb.Context {
	return &kvrpcpb.Context{
		ClusterId:   s.opts.ClusterID,
		RegionId:    v.Region.ID,
		RegionEpoch: regionpb.FromEpoch(v.Region.Epoch),
		Peer:        regionpb.FromPeer(v.Peer),
	}
}
