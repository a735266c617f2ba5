// Membership changes. A change is a log entry; every replica updates the region's peers and epoch
// when it applies that entry.

package replica

import (
	"fmt"
	"slices"

	"tinykv/kv/engine"
	"tinykv/kv/region"
	"tinykv/kv/region/regionbin"
	"tinykv/raft"
)

// memberChange is the part of a configuration change that raft doesn't interpret
// (ConfChange.Context).
type memberChange struct {
	epoch region.Epoch // the region's epoch when the change was proposed
	peer  region.Peer  // the peer being added, removed, promoted or demoted
}

func (c *memberChange) encode() []byte {
	b := regionbin.AppendNumbers([]byte{recordVersion}, c.epoch.ConfVer, c.epoch.Version, c.peer.ID, c.peer.StoreID)
	return seal(b)
}

func decodeMemberChange(b []byte) (memberChange, error) {
	d, err := unseal(b)
	if err != nil {
		return memberChange{}, err
	}
	c := memberChange{epoch: region.Epoch{ConfVer: d.Number(), Version: d.Number()}, peer: d.Peer()}
	return c, checkComplete(d)
}

// decodeConfChange decodes an EntryConfChange entry into the raft.ConfChange and the memberChange
// in its Context. The memberChange is zero if the ConfChange doesn't name a member.
func decodeConfChange(data []byte) (raft.ConfChange, memberChange, error) {
	cc, err := raft.DecodeConfChange(data)
	switch {
	case err != nil:
		return cc, memberChange{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case len(cc.Changes) == 0:
		return cc, memberChange{}, nil
	}
	change, err := decodeMemberChange(cc.Context)
	if err != nil {
		return cc, change, err
	}
	// A simple change has one element, and a joint change (joint.go) has two.
	if len(cc.Changes) > 2 || cc.Changes[0].NodeID != change.peer.ID {
		return cc, change, fmt.Errorf("%w: %d changes for peer %v", ErrCorrupt, len(cc.Changes), change.peer)
	}
	return cc, change, nil
}

// ChangePeer proposes a membership change. If it returns nil, the request with this id is answered
// once the change is applied locally. If it returns an error, nothing was proposed and the client
// gets that error. The errors are: errors from check and checkLeader, raft.ErrBadConfChange if the
// change is impossible (checkChange), and errors from proposeChange.
//
// A leader can't remove or demote itself: it must transfer leadership first. Otherwise the leader
// could leave before the remaining members know that the change is committed.
func (r *Replica) ChangePeer(id uint64, rc *RequestContext, kind raft.ConfChangeType, peer region.Peer) error {
	if err := r.CheckLeader(rc); err != nil {
		return err
	}
	if err := r.checkChange(kind, peer); err != nil {
		return fmt.Errorf("%v peer %v: %w", kind, peer, err)
	}
	return r.proposeChange(id, peer, raft.ConfChangeSingle{Type: kind, NodeID: peer.ID})
}

// checkChange returns raft.ErrBadConfChange if
//
//   - the peer's store is 0 (raft rejects id 0);
//   - the peer is this peer, the leader, which must transfer leadership first;
//   - the peer to remove is not a member;
//   - a store would get a second peer of the region, or the peer's id belongs to a peer on another
//     store.
//
// Any other change is possible: adding a peer or a learner, or promoting, demoting or removing one.
func (r *Replica) checkChange(kind raft.ConfChangeType, peer region.Peer) error {
	onStore, storeTaken := r.region.PeerOn(peer.StoreID) // the member currently on peer's store
	idTaken := slices.ContainsFunc(r.region.Peers, func(p region.Peer) bool { return p.ID == peer.ID })
	switch {
	case peer.StoreID == 0:
		return fmt.Errorf("%w: its store is 0", raft.ErrBadConfChange)
	case peer == r.peer:
		return fmt.Errorf("%w: it is the leader; transfer leadership first", raft.ErrBadConfChange)
	case kind == raft.ConfChangeRemoveNode && onStore != peer:
		return fmt.Errorf("%w: it is not a member", raft.ErrBadConfChange)
	case storeTaken && onStore != peer:
		return fmt.Errorf("%w: its store already has peer %d", raft.ErrBadConfChange, onStore.ID)
	case idTaken && onStore != peer:
		return fmt.Errorf("%w: its id belongs to a peer on another store", raft.ErrBadConfChange)
	}
	return nil
}

// TransferLeader starts transferring leadership to another peer. Views show whether the transfer
// succeeds.
func (r *Replica) TransferLeader(rc *RequestContext, to uint64) error {
	if err := r.CheckLeader(rc); err != nil {
		return err
	}
	return r.node.TransferLeader(to)
}

// applyConfChange applies the membership change e ([decodeConfChange]). Afterwards, raft, a.conf
// and a.region have the same members, and a.peer knows whether it was removed
// ([Replica.detectRemoval]). The new [Record] and the applied position are written atomically.
// Copies of the old region don't change.
//
// ConfVer increases by one unless Changes is empty: such an entry has no epoch and only ends a
// joint configuration. Region.Peers may list voters and learners in any order, but the order is the
// same on all replicas. Only Changes[0] affects that list.
//
// result is the answer for the proposer. If the membership has changed since the proposal, result
// is an EpochNotMatchError with a.region. If raft rejects the change, result is raft's error. In
// both cases, nothing changes. err stops the store and is only for an entry that can't be decoded.
func (a *applier) applyConfChange(e *raft.Entry) (result, err error) {
	cc, change, err := decodeConfChange(e.Data)
	if err != nil {
		return nil, err
	}
	next := a.region
	if len(cc.Changes) > 0 {
		if change.epoch.ConfVer != a.region.Epoch.ConfVer {
			return &region.EpochNotMatchError{Current: []region.Region{a.region}}, nil
		}
		next.Peers = changedPeers(a.region.Peers, cc.Changes[0].Type, change.peer)
		next.Epoch.ConfVer++
	}
	conf, err := a.replica.node.ApplyConfChange(cc)
	if err != nil {
		return err, nil // the result is ErrBadConfChange, and every replica gets the same result
	}
	a.region, a.conf = next, conf
	a.replica.detectRemoval()
	PutRecord(a.batchFor(0), &Record{Peer: a.peer, Region: a.region, ConfState: a.conf})
	return nil, nil
}

// changedPeers returns the region's peers after a change. The result omits peer if the change
// removes it, and otherwise contains peer exactly once. The given slice is not modified, because
// copies of the region share it.
func changedPeers(peers []region.Peer, kind raft.ConfChangeType, peer region.Peer) []region.Peer {
	rest := slices.DeleteFunc(slices.Clone(peers), func(p region.Peer) bool { return p.ID == peer.ID })
	if kind == raft.ConfChangeRemoveNode {
		return rest
	}
	return append(rest, peer)
}

// syncCommittedChange makes the commit of a membership change durable before anything relies on it.
// Otherwise a restart could restore the old membership after the removed member has been destroyed,
// and the others would wait forever for its vote.
//
// commit is the commit index in the current Ready, or 0. w.Immediate[immediate:] are that Ready's
// immediate messages. If a sync is needed, they are moved to w.Deferred so that they wait for it.
func (r *Replica) syncCommittedChange(commit uint64, w *Work, immediate int) {
	if commit <= r.commit {
		return
	}
	if r.commit < r.node.LastConfIndex() { // the newly committed entries may include a membership change
		w.Durability = engine.Synced
		w.CommitsChange = true
		w.Deferred = append(w.Deferred, w.Immediate[immediate:]...)
		w.Immediate = w.Immediate[:immediate]
	}
	r.commit = commit
}

// removal is the state of a peer that was removed from its region. The peer doesn't serve requests
// but stays in the raft group for a while: if it was the leader, the others may need its vote to
// elect a new one (Raft dissertation §4.2.2).
type removal struct {
	ticks int // ticks since the removal, or since the peer was last leader
}

// detectRemoval marks this peer as removed if it is no longer in the region.
func (r *Replica) detectRemoval() {
	if r.removed == nil && r.Initialized() && !r.isMember() {
		r.removed = &removal{}
	}
}

// tickRemoval counts the ticks since the removal.
func (r *Replica) tickRemoval() {
	if r.removed == nil {
		return
	}
	r.removed.ticks++
	if r.node.IsLeader() {
		r.removed.ticks = 0
	}
}

// removalElections is how long a removed peer keeps voting, in election timeouts.
const removalElections = 4

// ReadyToDestroy reports whether the store may destroy this peer: its [removal] is more than
// [removalElections] election timeouts old, and no background job can still write its data. The
// store checks for apply tasks separately.
func (r *Replica) ReadyToDestroy() bool {
	return r.removed != nil && r.removed.ticks > removalElections*r.cfg.Raft.ElectionTicks && !r.installing()
}

// MarkRemoved tells the peer that it was removed, so that it can be destroyed immediately. Proof of
// the removal has come from another store or the scheduler.
func (r *Replica) MarkRemoved() {
	r.removed = &removal{ticks: removalElections*r.cfg.Raft.ElectionTicks + 1}
}

// Removed reports whether this peer knows that it was removed from its region.
func (r *Replica) Removed() bool { return r.removed != nil }

// removedReason is the reason given to requests that are pending when the peer is destroyed.
const removedReason = "the peer was removed from its region"

// Destroy adds to w the work that destroys this peer. The peer may not have any data yet.
// Afterwards, no request is waiting for it ([removedReason]), it holds no received snapshots, and
// its last [View] has only Region, Peer and Removed.
//
// The region's origin record (origin.go) may stay. Apart from that, all that remains of the peer in
// the data engine is a tombstone: a [Record] with the peer and its whole region, from which the
// source of a merge can learn what happened to its target. A crash leaves either just the tombstone
// or the intact peer. Other regions don't lose anything. The store removes the log later.
//
// See [Replica.FailPending], [Replica.discardSnapshots] and [Replica.deleteRange].
func (r *Replica) Destroy(w *Work) {
	r.FailPending(removedReason, w)
	r.discardSnapshots(w)
	batch := w.Data.batchFor(0)
	if r.Initialized() { // otherwise its empty range would mean all keys
		r.deleteRange(w, batch, r.region.Range)
	}
	batch.Delete(engine.Meta, appliedKey(r.id))
	PutRecord(batch, &Record{Peer: r.peer, Region: r.region, ConfState: r.conf, Tombstone: true})
	w.Views = append(w.Views, View{Region: r.region, Peer: r.peer, Removed: true})
}

// deleteRange adds to b the deletion of keys that this store is giving up. b must be or become part
// of w.Data. The store's own records in engine.Meta are kept. The peer's view is withdrawn first
// (withdrawView), so readers notice the change before the keys are gone. Work.Released tells the
// store that the keys are free.
func (r *Replica) deleteRange(w *Work, b *engine.Batch, keys region.Range) {
	r.withdrawView(w)
	w.Released = append(w.Released, keys)
	for _, cf := range engine.ClientCFs {
		b.DeleteRange(cf, keys.Start, keys.End)
	}
}
