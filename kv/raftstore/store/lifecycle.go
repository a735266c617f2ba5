// The lifecycle of a peer on this store: it is created by a message from another store and
// destroyed after it is removed from the region. See state.go for the states.
//
// The store deletes a destroyed peer's log last. Until the tombstone is durable in the data engine,
// a crash may bring back the peer, which then needs its log. Peers are also created by splits
// (split.go) and destroyed by merges (merge.go).

package store

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// targetPeer returns the peer on this store that handles msg, creating it if necessary. The
// region's existing peer receives the message even if msg.To has a different id, unless the message
// proves that the peer was removed. In that case, the store removes it ([Store.removeStale]). A
// removed peer never comes back, and a new peer never finds another peer's log ([slot.occupied]).
//
// Only an [isInitialMessage] can create or replace a peer. Later peers have higher ids, but a
// higher id alone doesn't prove that the old peer was removed. The id is sufficient only if the old
// peer already knows it was removed.
//
// The store drops a message that results in a [refusal]. The reason is StalePeer if the receiver
// was removed or the region's previous peer on this store is not gone yet, and UnknownRegion if msg
// can't create a peer. Other errors come from [Store.checkAddress] (which every message must pass),
// [Store.checkRoom] and [replica.New].
func (s *Store) targetPeer(msg *replica.Message) (*peer, error) {
	if err := s.checkAddress(msg); err != nil {
		return nil, err
	}
	p := s.peer(msg.RegionID)
	if p != nil {
		if !s.isStalePeer(p, msg) {
			return p, nil // Replica.Step refuses a message for another peer
		}
		s.removeStale(p) // createPeer refuses the message until the stale peer is gone
	}
	return s.createPeer(msg)
}

// checkAddress refuses a message that is addressed to another store or whose epoch is impossibly
// far ahead of ours.
func (s *Store) checkAddress(msg *replica.Message) error {
	if msg.To.StoreID != s.cfg.StoreID {
		return refusal(replica.OtherStore, fmt.Errorf("it is for store %d", msg.To.StoreID))
	}
	p := s.peer(msg.RegionID)
	if p != nil && epochTooFarAhead(msg.Epoch, p.Region().Epoch) {
		return refusal(replica.BadMessage, fmt.Errorf("epoch %v, ours is %v", msg.Epoch, p.Region().Epoch))
	}
	return nil
}

// maxEpochJump limits how far a message's epoch may be ahead of ours. Each epoch increment takes a
// log entry, so a correct peer is never that far ahead. Accepting such an epoch could make a peer
// lose its data, because a higher ConfVer can prove that the peer was replaced.
const maxEpochJump = 1 << 32

// epochTooFarAhead reports whether remote.ConfVer exceeds local.ConfVer, or remote.Version exceeds
// local.Version, by more than maxEpochJump. A peer without data has the zero epoch and accepts any
// epoch.
func epochTooFarAhead(remote, local region.Epoch) bool {
	return local != (region.Epoch{}) &&
		(remote.ConfVer > local.ConfVer+maxEpochJump || remote.Version > local.Version+maxEpochJump)
}

// isStalePeer reports whether a message proves that a peer on this store was replaced. Peer ids are
// never reused, and a region has at most one peer per store. So a message to a higher id is proof,
// unless the message is older than the peer's own state.
func (s *Store) isStalePeer(p *peer, msg *replica.Message) bool {
	if msg.To.ID <= p.Peer().ID || !isInitialMessage(msg) {
		return false
	}
	return p.Removed() || msg.Epoch.ConfVer > p.Region().Epoch.ConfVer
}

// createPeer creates the peer a message is addressed to, or refuses the message.
func (s *Store) createPeer(msg *replica.Message) (*peer, error) {
	sl := s.slot(msg.RegionID)
	switch {
	case sl.occupied():
		return nil, refusal(replica.StalePeer, errors.New("the previous peer is still being destroyed"))
	case msg.To.ID <= sl.removed:
		return nil, refusal(replica.StalePeer, fmt.Errorf("peer %v was removed", msg.To))
	case !isInitialMessage(msg):
		return nil, refusal(replica.UnknownRegion,
			fmt.Errorf("%v for region %d, which has no peer here", msg.Raft.Type, msg.RegionID))
	}
	if err := s.checkRoom(msg); err != nil {
		return nil, err
	}
	r, err := replica.New(&s.shared, msg.RegionID, msg.To)
	if err != nil {
		return nil, err
	}
	return s.add(r), nil
}

// checkRoom refuses a message if this store currently has no room for its peer. The reason is
// TooMany if a limit has been reached, and SplitPending if a split will create the peer or must
// first take the peer's keys from another region.
func (s *Store) checkRoom(msg *replica.Message) error {
	switch {
	case len(s.peers) >= s.shared.Limits.MaxPeers:
		return refusal(replica.TooMany, fmt.Errorf("%d peers", len(s.peers)))
	case s.count(uninitialized) >= s.shared.Limits.MaxUninitialized && !s.endsReplaced(*msg.Range):
		return refusal(replica.TooMany, fmt.Errorf("%d peers are waiting for their first snapshot",
			s.count(uninitialized)))
	}
	return s.checkSplitPending(msg)
}

// endsReplaced reports whether a region with these keys contains the first key of a replaced peer.
// Such a region is exempt from Limits.MaxUninitialized, because the snapshots for all other peers
// without data may be waiting for it (removeReplaced).
func (s *Store) endsReplaced(keys region.Range) bool {
	return slices.ContainsFunc(s.index.overlapping(keys), func(p *peer) bool {
		return p.replaced && keys.Contains(p.Region().Range.Start)
	})
}

// occupied reports whether a peer is running, or has been destroyed but still has its log.
func (sl *slot) occupied() bool { return sl.peer != nil || sl.state >= destroyed }

// isInitialMessage reports whether a message can be the first one for a new peer: it is a leader's
// heartbeat or snapshot, or a vote or pre-vote request, and carries the region's range.
func isInitialMessage(msg *replica.Message) bool {
	namesRegion := msg.RegionID != 0 && msg.Range != nil
	namesPeers := msg.To.ID != raft.None && msg.From.ID != raft.None && msg.From.StoreID != 0
	if !namesRegion || !namesPeers {
		return false
	}
	switch msg.Raft.Type {
	case raft.MsgHeartbeat, raft.MsgVote, raft.MsgPreVote, raft.MsgSnap:
		return true
	}
	return false
}

// endPeer destroys or drops a peer in the two cases below, and reports whether it did.
//
// A removed peer is destroyed, unless replay may need its log (rule P2 in state.go) or an
// asynchronous apply task is writing its data.
//
// A peer without data is dropped if it has been leaderless for a long time and its region is
// unknown to the scheduler. The region may be gone, in which case nothing would ever prove that the
// peer was removed. The dropped peer leaves no tombstone, because the region may instead be too new
// for the scheduler. As after a restart, its vote stays in the log, and the next message recreates
// the peer.
func (s *Store) endPeer(p *peer, w *replica.Work) bool {
	switch {
	case p.ReadyToDestroy() && s.count(waiting) == 0 && !p.Applying():
		s.destroyPeer(p, w)
	case p.unknown && !p.Initialized() && p.Leaderless() && !p.HasSnapshot():
		w.Views = append(w.Views, replica.View{Region: p.Region(), Peer: p.Peer(), Removed: true})
		s.setState(s.slot(p.RegionID()), absent)
	default:
		return false
	}
	return true
}

// destroyPeer destroys a peer that was removed from its region, and remembers the peer's id.
func (s *Store) destroyPeer(p *peer, w *replica.Work) {
	p.Destroy(w)
	sl := s.slot(p.RegionID())
	sl.removed = p.Peer().ID
	s.setState(sl, destroyed)
}

// gcLogs removes the logs of destroyed peers whose tombstones are durable. These logs can no longer
// be needed after a restart.
func (s *Store) gcLogs(w *replica.Work) {
	for _, sl := range s.inState(tombstone) {
		w.Log.Remove(sl.regionID)
		s.setState(sl, logRemoved)
	}
}

// forgetDestroyed finishes a turn: regions whose logs were removed in that turn become absent. They
// may then get new peers.
func (s *Store) forgetDestroyed() {
	for _, sl := range s.inState(logRemoved) {
		s.setState(sl, absent)
	}
}

// refusal returns the error for a message that the store drops and counts.
func refusal(reason replica.Reason, err error) error {
	return &replica.RefusedError{Reason: reason, Err: err}
}

// currentRegion compares a peer with the latest state of its region and destroys the peer in the
// next turn if it is no longer a member.
func (s *Store) currentRegion(current *region.Region) {
	p := s.peer(current.ID)
	if p == nil {
		return
	}
	p.unknown, p.replaced = false, false
	if p.RemovedFrom(*current) {
		s.removeStale(p)
	}
}

// unknownRegion handles the scheduler's report that a peer's region is unknown and that other
// regions (the holders) now hold its keys. If the region was merged into another one (ReplacedBy),
// the peer is destroyed in the next turn. There are four exceptions:
//   - A holder has a peer on this store. That peer takes over the keys by applying the merge or
//     from a snapshot (offerSnapshot).
//   - The holder of the peer's first key has a member on this store that isn't running yet, for
//     example because a split has yet to create it. That member may need the peer for the merge.
//     Only the first key matters, because the peer may lose the others to a split in its own log.
//   - The peer is a spare copy that a recovery left as a backup of these keys, and it is still
//     needed (NeededAsSpare).
//   - A peer on this store is replaying its log. Before a crash, it may have applied the merge and
//     acknowledged later entries, so it needs the source again.
//
// The merge target need not be a holder, because it may have split since. If the target has a peer
// on this store that has not applied the merge yet, that peer finds that its source is gone and
// requests a snapshot (resumeMerge).
func (s *Store) unknownRegion(e *UnknownRegion) {
	p := s.peer(e.RegionID)
	if p == nil {
		return
	}
	s.wakeSuspect(p)
	p.unknown = true
	p.replaced = p.ReplacedBy(e.Holders) && !slices.ContainsFunc(s.replayingPeers(), (*peer).canReplay)
	if !p.replaced {
		return
	}
	_, p.staysHere = e.Holders[0].PeerOn(s.cfg.StoreID)
	hasPeer := func(holder region.Region) bool { return s.peer(holder.ID) != nil }
	if !p.staysHere && !slices.ContainsFunc(e.Holders, hasPeer) && !p.NeededAsSpare(e.Holders) {
		s.removeStale(p)
	}
}

// canReplay reports whether the peer is reapplying entries after a restart and can continue.
func (p *peer) canReplay() bool { return p.Replaying() && !p.Stuck() }

// removeReplaced destroys the peers that are marked as replaced (unknownRegion) and overlap the
// given region, if that region has a higher Version. That region's merge sources and the spare
// copies of its keys remain until its snapshot is accepted. If a peer's first key stays on this
// store, only the region containing that key can destroy the peer.
func (s *Store) removeReplaced(newer *region.Region) {
	for _, p := range s.index.overlapping(newer.Range) {
		if !p.replaced || slices.Contains(newer.Merged, p.RegionID()) || p.IsSpareOf(newer) {
			continue
		}
		if p.staysHere && !newer.Range.Contains(p.Region().Range.Start) {
			continue
		}
		if p.Region().Epoch.Version < newer.Epoch.Version {
			s.removeStale(p)
		}
	}
}

// removeStale arranges for the next turn to destroy a peer whose removal another store or the
// scheduler has proved.
func (s *Store) removeStale(p *peer) {
	s.wake(p)
	p.MarkRemoved()
	s.enqueue(p)
}
