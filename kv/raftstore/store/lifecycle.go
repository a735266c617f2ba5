// The life of a peer on this store: a message from another store creates it, and it is destroyed after its removal from the
// region.
//
//	first message ──► createPeer ──► member ──► removed ──► destroyPeer: data deleted, tombstone written
//	                                                          └─► sync of the data ──► gcLogs: log removed
//
// The log goes last. Until the tombstone is durable in the data store, a crash may restore the peer, and it needs its log then.
// Splits create peers, too (split.go).

package store

import (
	"errors"
	"fmt"
	"slices"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
)

// destroyedPeer is a peer whose data is deleted and whose log must still be removed.
type destroyedPeer struct {
	regionID   uint64
	region     region.Region // whose data is deleted; without peers if that is durable already, or there was none
	covered    bool          // the running sync of the data store covers the deletion
	durable    bool          // the deletion is durable; the log can be removed
	logRemoved bool          // in the current turn
}

// targetPeer returns the peer that a message is for. If the store has no peer of the region, it creates the peer. A stale peer
// (isStalePeer) must be destroyed first (removeStale): createPeer refuses this message, and the sender repeats it. Errors: a
// RefusedError with reason
//
//   - OtherStore: the message is for another store;
//   - BadMessage: its epoch is far ahead of ours (epochTooFarAhead);
//   - those of createPeer.
func (s *Store) targetPeer(msg *replica.Message) (*peer, error) {
	if msg.To.StoreID != s.cfg.StoreID {
		return nil, refusal(replica.OtherStore, fmt.Errorf("it is for store %d", msg.To.StoreID))
	}
	p := s.byRegion[msg.RegionID]
	if p != nil && epochTooFarAhead(msg.Epoch, p.Region().Epoch) {
		return nil, refusal(replica.BadMessage, fmt.Errorf("epoch %v, ours is %v", msg.Epoch, p.Region().Epoch))
	}
	if p != nil && !s.isStalePeer(p, msg) {
		return p, nil // Replica.Step refuses a message for another peer
	}
	if p != nil {
		s.removeStale(p)
	}
	return s.createPeer(msg)
}

// maxEpochJump bounds how far a message's epoch may be ahead of ours. Each step of an epoch is a log entry, so a correct peer is
// never that far ahead, and accepting such an epoch could cost a peer its data (isStalePeer).
const maxEpochJump = 1 << 32

func epochTooFarAhead(remote, local region.Epoch) bool {
	return local != (region.Epoch{}) && (remote.ConfVer > local.ConfVer+maxEpochJump || remote.Version > local.Version+maxEpochJump)
}

// isStalePeer reports whether a message proves that a peer of this store was replaced. The message must be one that can create
// a peer (isInitialMessage) and be for a newer peer of this store. In addition the old peer must know that it was removed, or have
// an older ConfVer than the message; a peer without data has ConfVer 0. Peer ids are never reused, and a region has at most one
// peer on a store.
func (s *Store) isStalePeer(p *peer, msg *replica.Message) bool {
	if msg.To.ID <= p.Peer().ID || !isInitialMessage(msg) {
		return false
	}
	return p.Removed() || msg.Epoch.ConfVer > p.Region().Epoch.ConfVer
}

// createPeer creates the peer that a message is for. Errors: a RefusedError with reason
//
//   - StalePeer: the region still has a peer here, or the log of a destroyed one (logGCPending); or this peer, or one with a higher id,
//     was removed (tombstones);
//   - UnknownRegion: the message can't create a peer (isInitialMessage);
//   - SplitPending: a split will create the peer, or must make room for it (checkSplitPending);
//   - TooMany: a limit is reached (Limits.MaxPeers; Limits.MaxUninitialized, see countUninitialized);
//
// and those of the log.
func (s *Store) createPeer(msg *replica.Message) (*peer, error) {
	switch {
	case s.byRegion[msg.RegionID] != nil || s.logGCPending(msg.RegionID):
		return nil, refusal(replica.StalePeer, errors.New("the previous peer is still being destroyed"))
	case msg.To.ID <= s.tombstones[msg.RegionID]:
		return nil, refusal(replica.StalePeer, fmt.Errorf("peer %v was removed", msg.To))
	case !isInitialMessage(msg):
		return nil, refusal(replica.UnknownRegion, fmt.Errorf("%v for region %d, which has no peer here", msg.Raft.Type, msg.RegionID))
	case len(s.peers) >= s.shared.Limits.MaxPeers:
		return nil, refusal(replica.TooMany, fmt.Errorf("%d peers", len(s.peers)))
	case s.countUninitialized() >= s.shared.Limits.MaxUninitialized:
		return nil, refusal(replica.TooMany, fmt.Errorf("%d peers wait for their first snapshot", s.countUninitialized()))
	}
	if err := s.checkSplitPending(msg); err != nil {
		return nil, err
	}
	r, err := replica.New(&s.shared, msg.RegionID, msg.To)
	if err != nil {
		return nil, err
	}
	return s.add(r), nil
}

// countUninitialized returns the number of peers that wait for their first snapshot.
func (s *Store) countUninitialized() (n int) {
	for _, p := range s.peers {
		if !p.Initialized() {
			n++
		}
	}
	return n
}

// isInitialMessage reports whether a message can be the first one for a new peer: it comes from a leader or a candidate, and has
// the range of the region.
func isInitialMessage(msg *replica.Message) bool {
	if msg.Range == nil || msg.RegionID == 0 || msg.To.ID == raft.None || msg.From.ID == raft.None || msg.From.StoreID == 0 {
		return false
	}
	switch msg.Raft.Type {
	case raft.MsgHeartbeat, raft.MsgVote, raft.MsgPreVote, raft.MsgSnap:
		return true
	}
	return false
}

// destroyPeer destroys a peer that was removed from its region. Replica.Destroy adds the necessary writes and answers to w.
// Afterwards the store has no peer of the region, remembers which one was removed (tombstones), and keeps the region, with its
// key range, in s.destroyed until its log is removed.
func (s *Store) destroyPeer(p *peer, w *replica.Work) {
	p.Destroy(w)
	s.remove(p)
	s.tombstones[p.RegionID()] = p.Peer().ID
	s.destroyed = append(s.destroyed, destroyedPeer{regionID: p.RegionID(), region: p.Region()})
}

// gcLogs adds to w the removal of the log of each destroyed peer whose deletion is durable, and sets its logRemoved. All other
// logs stay, because a crash may restore their peers.
func (s *Store) gcLogs(w *replica.Work) {
	for i := range s.destroyed {
		if s.destroyed[i].durable {
			w.Log.Remove(s.destroyed[i].regionID)
			s.destroyed[i].logRemoved = true
		}
	}
}

// forgetDestroyed ends a turn: the destroyed peers whose logs it removed are forgotten. Their regions may get new peers from now on.
func (s *Store) forgetDestroyed() {
	kept := s.destroyed[:0]
	for _, g := range s.destroyed {
		if !g.logRemoved {
			kept = append(kept, g)
		}
	}
	s.destroyed = kept
}

// logGCPending reports whether the log of a destroyed peer of the region must still be removed.
func (s *Store) logGCPending(regionID uint64) bool {
	for i := range s.destroyed {
		if s.destroyed[i].regionID == regionID {
			return true
		}
	}
	return false
}

func refusal(reason replica.Reason, err error) error {
	return &replica.RefusedError{Reason: reason, Err: err}
}

// currentRegion compares a peer with the newest state of its region, and destroys the peer in the next turn if it is no longer a
// member.
func (s *Store) currentRegion(current *region.Region) {
	p := s.byRegion[current.ID]
	if p == nil {
		return
	}
	p.unknown = false
	if p.RemovedFrom(*current) {
		s.removeStale(p)
	}
}

// unknownRegion destroys a peer in the next turn if its region was merged into another one (ReplacedBy). The peer stays while
// this store has a peer of that other region, which may still need the data.
func (s *Store) unknownRegion(e *UnknownRegion) {
	p := s.byRegion[e.RegionID]
	if p == nil {
		return
	}
	p.unknown = true
	if !p.ReplacedBy(e.Holders) || p.Merging() != nil && s.byRegion[p.Merging().Target] != nil ||
		slices.ContainsFunc(e.Holders, func(r region.Region) bool { return s.byRegion[r.ID] != nil || s.lacksSplit(p, &r) }) {
		return
	}
	s.removeStale(p)
}

// lacksSplit reports whether holder, a region that has keys of p, may have been split off from the target after the merge, while
// the target's peer here has applied neither the merge nor the split. It assumes so if holder has a member on this store, and a
// local peer other than p, whose region still exists, may lag.
func (s *Store) lacksSplit(p *peer, holder *region.Region) bool {
	_, member := holder.PeerOn(s.cfg.StoreID)
	return member && slices.ContainsFunc(s.peers, func(o *peer) bool { return o != p && !o.unknown && o.MayLag() })
}

// removeStale makes the next turn destroy a peer that another store or the scheduler has proved to be removed.
func (s *Store) removeStale(p *peer) {
	s.wake(p)
	p.MarkRemoved()
	s.enqueue(p)
}
