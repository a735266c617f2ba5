// The life of a peer on this store: a message from another store creates it, and it is destroyed
// after its removal from the region. state.go has the states.
//
// The store deletes the log of a destroyed peer last. Until the tombstone is durable in the data
// engine, a crash may restore the peer, and it needs its log then. Splits create peers, too
// (split.go), and merges end them (merge.go).

package store

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// targetPeer returns the peer on this store that handles msg, and creates it if necessary. An
// existing peer of the region gets the message even if msg.To has a different id, unless the
// message proves that peer's removal: then the store removes the peer ([Store.removeStale]). A
// removed peer never returns, and a new peer never finds another peer's log ([slot.occupied]).
//
// Only an [isInitialMessage] can create or replace a peer. Later peers have higher ids, but a
// higher id alone doesn't prove that the old peer was removed. The id is enough only if the old
// peer already knows of its removal.
//
// The store drops a message that gets a [refusal]. The reason is StalePeer if the receiver was
// removed or the region's earlier peer on this store is not gone yet, and UnknownRegion if msg
// can't create a peer. Other errors come from [Store.checkAddress], which every message must pass,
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

// checkAddress refuses a message that is for another store, or whose epoch is impossibly far ahead
// of ours.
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

// maxEpochJump bounds how far a message's epoch may be ahead of ours. Each step of an epoch is a
// log entry, so a correct peer is never that far ahead. Accepting such an epoch could cost a peer
// its data, because a higher ConfVer can prove that the peer was replaced.
const maxEpochJump = 1 << 32

// epochTooFarAhead reports whether remote.ConfVer exceeds local.ConfVer, or remote.Version exceeds
// local.Version, by more than maxEpochJump. A peer without data has the zero epoch, and accepts any
// epoch.
func epochTooFarAhead(remote, local region.Epoch) bool {
	return local != (region.Epoch{}) &&
		(remote.ConfVer > local.ConfVer+maxEpochJump || remote.Version > local.Version+maxEpochJump)
}

// isStalePeer reports whether a message proves that a peer of this store was replaced. Peer ids are
// never reused, and a region has at most one peer on a store. So a message for a higher id proves
// the replacement, unless the message is older than the peer's own state.
func (s *Store) isStalePeer(p *peer, msg *replica.Message) bool {
	if msg.To.ID <= p.Peer().ID || !isInitialMessage(msg) {
		return false
	}
	return p.Removed() || msg.Epoch.ConfVer > p.Region().Epoch.ConfVer
}

// createPeer creates the peer that a message is for, or refuses the message.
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

// checkRoom refuses a message whose peer doesn't fit on this store now. The reason is TooMany if a
// limit is reached. The reason is SplitPending if a split will create the peer, or must first take
// the peer's keys from another region.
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

// endsReplaced reports whether a region with these keys has the first key of a replaced peer. Such
// a region is exempt from Limits.MaxUninitialized, because the snapshots of all other peers without
// data may wait for it (removeReplaced).
func (s *Store) endsReplaced(keys region.Range) bool {
	return slices.ContainsFunc(s.index.overlapping(keys), func(p *peer) bool {
		return p.replaced && keys.Contains(p.Region().Range.Start)
	})
}

// occupied reports whether a peer runs, or has been destroyed and still has its log.
func (sl *slot) occupied() bool { return sl.peer != nil || sl.state >= destroyed }

// isInitialMessage reports whether a message can be the first one for a new peer: it comes from a
// leader or a candidate, and has the range of the region.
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
// A removed peer is destroyed, unless replay may need its log (rule P2 in state.go), or a task of
// asynchronous apply writes its data.
//
// A peer without data is dropped if it has long had no leader and the scheduler doesn't know its
// region: the region may be gone, and then nothing would ever prove a removal. The dropped peer
// leaves no tombstone, because the region may also be too new for the scheduler. As after a
// restart, its vote stays in the log, and the next message creates it again.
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

// destroyPeer destroys a peer that was removed from its region, and remembers its id.
func (s *Store) destroyPeer(p *peer, w *replica.Work) {
	p.Destroy(w)
	sl := s.slot(p.RegionID())
	sl.removed = p.Peer().ID
	s.setState(sl, destroyed)
}

// gcLogs removes the logs of the destroyed peers whose tombstones are durable. No restart can need
// these logs any more.
func (s *Store) gcLogs(w *replica.Work) {
	for _, sl := range s.inState(tombstone) {
		w.Log.Remove(sl.regionID)
		s.setState(sl, logRemoved)
	}
}

// forgetDestroyed ends a turn: the regions whose logs it has removed become absent. They may get
// new peers from now on.
func (s *Store) forgetDestroyed() {
	for _, sl := range s.inState(logRemoved) {
		s.setState(sl, absent)
	}
}

// refusal returns the error for a message that the store drops and counts.
func refusal(reason replica.Reason, err error) error {
	return &replica.RefusedError{Reason: reason, Err: err}
}

// currentRegion compares a peer with the newest state of its region, and destroys the peer in the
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

// unknownRegion handles the scheduler's report that it doesn't know a peer's region, and that other
// regions (the holders) have the region's keys. If the region was merged into another one
// (ReplacedBy), the peer is destroyed in the next turn. There are four exceptions:
//   - A holder has a peer on this store. That peer gets the keys by applying the merge, or by a
//     snapshot (offerSnapshot).
//   - The holder of the peer's first key has a member on this store that doesn't run yet, for
//     example because a split has yet to create it. That member may need the peer for the merge.
//     Only the first key counts, because the peer may lose the others by a split in its own log.
//   - The peer is a spare copy, which a recovery has left as a backup of these keys, and is still
//     needed (NeededAsSpare).
//   - A peer of this store replays its log. It may have applied the merge before a crash, and
//     acknowledged later entries, so it needs the source again.
//
// The target of the merge need not be a holder, because it may have been split since. If this store
// has a peer of the target that has not applied the merge yet, that peer finds its source gone, and
// asks for a snapshot (resumeMerge).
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

// canReplay reports whether the peer is applying entries again after a restart, and can go on.
func (p *peer) canReplay() bool { return p.Replaying() && !p.Stuck() }

// removeReplaced destroys the peers that are marked as replaced (unknownRegion) and that hold
// keys of the given region, if that region has a higher Version. The sources of that region's
// merges, and spare copies of its keys, stay until its snapshot is accepted. If a peer's first key
// stays on this store, only the region with that key can end the peer.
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

// removeStale makes the next turn destroy a peer that another store or the scheduler has proved to
// be removed.
func (s *Store) removeStale(p *peer) {
	s.wake(p)
	p.MarkRemoved()
	s.enqueue(p)
}
