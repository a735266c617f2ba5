// Request checks: does the client have the right peer and epoch, is this peer the leader, and does
// the batch fit?

package replica

import (
	"cmp"
	"fmt"

	"tinykv/kv/engine"
	"tinykv/kv/region"
)

// RequestContext says which peer and epoch of a region a client wants to reach. Only RegionID is
// required; a zero field is not checked.
type RequestContext struct {
	ClusterID uint64
	StoreID   uint64
	RegionID  uint64
	PeerID    uint64
	Epoch     region.Epoch
}

// check returns the first reason why this peer can't serve a request:
//
//   - NotFoundError: the peer has no region yet, or was removed from it;
//   - BusyError from the leader, otherwise NotLeaderError: a merge has frozen the region;
//   - PeerNotMatchError: the request names a different peer;
//   - EpochNotMatchError, with the current region: the request names a different epoch, older or
//     newer;
//   - BusyError: a snapshot is being installed;
//   - NotLeaderError, naming no leader: the peer has retired (stopped working; see retire.go).
//
// A zero PeerID or Epoch matches anything. An Epoch is zero only if both of its numbers are. The
// caller has already checked the cluster and store.
func (r *Replica) check(rc *RequestContext) error {
	switch {
	case !r.Initialized() || r.removed != nil:
		return &region.NotFoundError{RegionID: r.id}
	case r.merging != nil && r.retired == nil:
		// A partitioned peer stays frozen after the merge has finished on the other stores. TiKV's
		// clients retry a busy store, so only the leader may report that it is busy.
		return cmp.Or(r.checkLeader(), r.CheckMerging())
	case rc.PeerID != 0 && rc.PeerID != r.peer.ID:
		return &region.PeerNotMatchError{Requested: rc.PeerID, Actual: r.peer.ID}
	case rc.Epoch != region.Epoch{} && rc.Epoch != r.region.Epoch:
		return &region.EpochNotMatchError{Current: []region.Region{r.region}}
	case r.installing():
		return &region.BusyError{Reason: "it is installing a snapshot"}
	case r.retired != nil:
		return &region.NotLeaderError{RegionID: r.id}
	}
	return nil
}

// CheckLeader returns the first reason to refuse a request that only the leader can serve: errors
// from check come first, then those from checkLeader.
func (r *Replica) CheckLeader(rc *RequestContext) error {
	if err := r.check(rc); err != nil {
		return err
	}
	return r.checkLeader()
}

// checkLeader returns a NotLeaderError unless this peer is the leader.
func (r *Replica) checkLeader() error {
	if r.node.IsLeader() {
		return nil
	}
	return r.notLeader()
}

// notLeader returns a NotLeaderError that names the leader and its store, so that the client can
// retry there. Leader is the zero Peer if this peer does not know the leader.
func (r *Replica) notLeader() error {
	return &region.NotLeaderError{RegionID: r.id, Leader: r.peers.get(r.node.Lead())}
}

// checkBatch returns an error unless every replica can apply the batch:
//
//   - engine.ErrTooLarge: the batch exceeds engine.MaxBatchSize minus recordReserveBytes, the space
//     reserved for the store's own records;
//   - the error from Batch.Check: some engine would reject a key or value;
//   - engine.ErrUnknownCF: the batch touches engine.Meta, which belongs to the store;
//   - KeyNotInRegionError: an operation touches a key outside the region (see opInRange). The error
//     carries the operation's Key.
//
// The last two errors don't apply to an operation that raises the safe point (Op.RaisesSafePoint).
//
// The result depends only on the batch and the region. A write is checked when it is proposed and
// again when it is applied.
func checkBatch(batch *engine.Batch, reg *region.Region) error {
	if batch.Size() > engine.MaxBatchSize-recordReserveBytes {
		return fmt.Errorf("%w: batch of %d bytes, the limit is %d", engine.ErrTooLarge, batch.Size(),
			engine.MaxBatchSize-recordReserveBytes)
	}
	if err := batch.Check(); err != nil {
		return err
	}
	for op := range batch.Ops() {
		if op.RaisesSafePoint() {
			continue
		}
		if op.CF == engine.Meta {
			return fmt.Errorf("%w: %v is reserved for the store", engine.ErrUnknownCF, op.CF)
		}
		if !opInRange(&op, &reg.Range) {
			return &region.KeyNotInRegionError{Key: op.Key, RegionID: reg.ID, Range: reg.Range}
		}
	}
	return nil
}

// opInRange reports whether every key an operation touches is in a range. An OpDeleteRange touches
// the keys from Key up to but not including Value; an empty Value means no upper bound. An empty
// range touches no keys.
func opInRange(op *engine.Op, held *region.Range) bool {
	if op.Kind != engine.OpDeleteRange {
		return held.Contains(op.Key)
	}
	touched := region.Range{Start: op.Key, End: op.Value}
	return touched.IsEmpty() || held.Intersect(touched).Equal(touched)
}
