// Checks of requests: does the client know the right peer and epoch, does this peer lead, does the
// batch fit?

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

// check returns the first reason for which this peer can't serve a request:
//
//   - NotFoundError: the peer has no region yet, or was removed from it;
//   - BusyError from the leader, otherwise NotLeaderError: a merge has frozen the region;
//   - PeerNotMatchError: the request names another peer;
//   - EpochNotMatchError, with the current region: the request names another epoch, older or newer;
//   - BusyError: a snapshot is being installed;
//   - NotLeaderError, which names no leader: the peer has retired (stopped working: retire.go).
//
// A zero PeerID or Epoch matches everything. An Epoch is zero only if both of its numbers are. The
// caller has checked cluster and store.
func (r *Replica) check(rc *RequestContext) error {
	switch {
	case !r.Initialized() || r.removed != nil:
		return &region.NotFoundError{RegionID: r.id}
	case r.merging != nil && r.retired == nil:
		// A peer that is cut off stays frozen after the merge has ended on the other stores. TiKV's
		// clients retry a busy store, so only the leader may say that it is busy.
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

// CheckLeader returns the first reason to refuse a request that only the leader can serve: the
// errors of check, then the errors of checkLeader.
func (r *Replica) CheckLeader(rc *RequestContext) error {
	if err := r.check(rc); err != nil {
		return err
	}
	return r.checkLeader()
}

// checkLeader returns a NotLeaderError unless this peer leads.
func (r *Replica) checkLeader() error {
	if r.node.IsLeader() {
		return nil
	}
	return r.notLeader()
}

// notLeader returns a NotLeaderError that names the leader and its store, so that the client can go
// there. Leader is the zero Peer if this peer does not know the leader.
func (r *Replica) notLeader() error {
	return &region.NotLeaderError{RegionID: r.id, Leader: r.peers.get(r.node.Lead())}
}

// checkBatch returns an error unless every replica can apply the batch:
//
//   - engine.ErrTooLarge: the batch exceeds engine.MaxBatchSize minus recordReserveBytes, the room
//     for the store's own records;
//   - the error of Batch.Check: some engine would refuse a key or value;
//   - engine.ErrUnknownCF: the batch touches engine.Meta, which belongs to the store;
//   - KeyNotInRegionError: an operation touches a key outside the region (see opInRange). The error
//     has the operation's Key.
//
// The last two errors don't apply to an operation that raises the safe point (Op.RaisesSafePoint).
//
// The result depends on the batch and the region only. A write is checked when it is proposed and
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

// opInRange reports whether every key that an operation touches is in a range. An OpDeleteRange
// touches the keys from Key up to, not including, Value; an empty Value means no upper bound. An
// empty range touches no key.
func opInRange(op *engine.Op, held *region.Range) bool {
	if op.Kind != engine.OpDeleteRange {
		return held.Contains(op.Key)
	}
	touched := region.Range{Start: op.Key, End: op.Value}
	return touched.IsEmpty() || held.Intersect(touched).Equal(touched)
}
