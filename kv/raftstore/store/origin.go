// Split notices. A leader or a candidate may not know that a split in its log is committed. It
// normally finds out when it commits an entry of its own, but in this example it can't:
//
//	store 1   [ region 1 )[ region 2 )   applied the split and then failed
//	store 2   [ region 1             )   has the split in its log, unaware that it is committed
//	store 3               [ region 2 )   needs a snapshot of region 1
//
// Store 2 can't commit anything until store 3 has that snapshot, but store 3 refuses the snapshot
// because it overlaps region 2. So every snapshot of a new region identifies the split entry, which
// is the region's origin. Store 3 reports that entry to store 2 in a split notice. Store 2 then
// applies the split, and its next snapshot fits.
//
// Region 2 may split or be merged away, and the regions that inherit its keys also overlap
// region 1. But region 2 must first commit an entry, so a majority of region 1's stores must have
// it. Each such store has either applied the split or received the origin, which it keeps like a
// tombstone. Both kinds of store send notices, so every majority of region 1 includes a sender. A
// store forgets a split it has applied only after region 1 has changed again. By then, a majority
// has applied the split.

package store

import (
	"fmt"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// originOf returns the origin for a region's snapshot. It is nil if the region was not created by a
// split. It may also be nil if the old region has split again or has left this store. By then, a
// majority of the old voters has applied the split.
func (s *Store) originOf(regionID uint64) *snapshot.Origin {
	if p := s.peer(s.index.parents[regionID]); p != nil {
		if origin := p.OriginOf(regionID); origin != nil {
			return origin
		}
	}
	return s.slot(regionID).origin
}

// rememberOrigin records the origin, if any, that came with a snapshot of the slot's region.
func (s *Store) rememberOrigin(sl *slot, origin *snapshot.Origin) {
	if origin == nil {
		return
	}
	sl.origin = origin
	s.newestSplits[origin.RegionID] = newerSplit(s.newestSplits[origin.RegionID], origin)
}

// newerSplit returns the later of two splits of the same region. Either may be nil.
func newerSplit(a, b *snapshot.Origin) *snapshot.Origin {
	if a == nil || (b != nil && b.Position.Index > a.Position.Index) {
		return b
	}
	return a
}

// sendSplitNotice responds to a leader or a candidate that may not know about its region's split.
// Both resend their messages, so a lost notice is resent too.
func (s *Store) sendSplitNotice(msg *replica.Message) {
	if t := msg.Raft.Type; t != raft.MsgHeartbeat && t != raft.MsgPreVote && t != raft.MsgVote {
		return
	}
	split := s.newestSplits[msg.RegionID]
	if p := s.peer(msg.RegionID); p != nil && p.Region().Epoch.Version > msg.Epoch.Version {
		split = newerSplit(split, p.LastSplitOrigin())
	}
	// The Version is needed because a heartbeat's Commit covers only what its receiver has.
	if split == nil || msg.Epoch.Version >= split.Version || msg.Raft.Commit >= split.Position.Index {
		return
	}
	s.splitNotices = append(s.splitNotices, replica.Message{
		Kind:     replica.KindSplitNotice,
		RegionID: msg.RegionID,
		From:     region.Peer{StoreID: s.cfg.StoreID},
		To:       msg.From,
		Split:    split.Position,
	})
}

// receiveSplitNotice makes a peer apply the split identified by a notice, if the peer has that
// entry.
func (s *Store) receiveSplitNotice(msg *replica.Message) {
	p := s.peer(msg.RegionID)
	if p == nil || p.Peer() != msg.To {
		s.stats.Refused[replica.StalePeer]++
		return
	}
	pending, err := p.CommitSplit(msg.Split)
	if err != nil {
		s.fail(fmt.Errorf("region %d: %w", msg.RegionID, err))
		return
	}
	if pending {
		s.wake(p)
		s.enqueue(p)
	}
}
