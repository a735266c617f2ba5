// A store that has got a new region by a snapshot tells the old region that the split is committed.
// It may be the only survivor that knows:
//
//	store 1   [ region 1 )[ region 2 )   has applied the split, and has failed
//	store 2   [ region 1             )   has the split in its log, and doesn't know of the commit
//	store 3               [ region 2 )   needs a snapshot of region 1
//
// Store 2 can't commit anything until store 3 has that snapshot. And store 3 refuses the snapshot,
// because it overlaps region 2. So each snapshot of a new region names the entry of the split, which
// is the region's origin. If a leader or a candidate of the old region has not applied that entry,
// store 3 sends it a split notice. Store 2 then applies the split, and its next snapshot fits.
//
// A store keeps an origin for good, like a tombstone. Region 2 may split or be merged away, and the
// regions that get its keys are in the way just the same.

package store

import (
	"fmt"

	"tinykv/kv/raftstore/raftlog"
	"tinykv/kv/raftstore/replica"
	"tinykv/kv/raftstore/snapshot"
	"tinykv/kv/region"
	"tinykv/raft"
)

// originOf returns the origin for a snapshot of a region. It can be nil if the old region has split
// again, or has left this store. A majority of its voters has then learned of the split's commit.
func (s *Store) originOf(regionID uint64) *snapshot.Origin {
	for _, p := range s.peers {
		if origin := p.OriginOf(regionID); origin != nil {
			return origin
		}
	}
	return s.slot(regionID).origin
}

// rememberOrigin notes the origin that has come with a snapshot of the slot's region. It may be nil.
func (s *Store) rememberOrigin(sl *slot, origin *snapshot.Origin) {
	if origin == nil {
		return
	}
	sl.origin = origin
	known := s.newestSplits[origin.RegionID]
	if known == nil || known.Position.Index < origin.Position.Index {
		s.newestSplits[origin.RegionID] = origin
	}
}

// sendSplitNotice answers a leader or a candidate that may not know of its region's split. Both
// repeat their messages, so a lost notice is repeated too.
func (s *Store) sendSplitNotice(msg *replica.Message) {
	kind := msg.Raft.Type
	if kind != raft.MsgHeartbeat && kind != raft.MsgPreVote && kind != raft.MsgVote {
		return
	}
	split := s.newestSplits[msg.RegionID]
	if split == nil || msg.Epoch.Version >= split.Version {
		return
	}
	s.splitNotices = append(s.splitNotices, replica.Message{
		RegionID: msg.RegionID,
		From:     region.Peer{StoreID: s.cfg.StoreID},
		To:       msg.From,
		Raft: raft.Message{
			Type:    raft.MsgHeartbeatResp,
			To:      msg.From.ID,
			Commit:  split.Position.Index,
			LogTerm: split.Position.Term,
		},
	})
}

// receiveSplitNotice lets a peer apply the split that a notice names, if the peer has that entry.
func (s *Store) receiveSplitNotice(msg *replica.Message) {
	p := s.peer(msg.RegionID)
	if p == nil || p.Peer() != msg.To {
		s.stats.Refused[replica.StalePeer]++
		return
	}
	pending, err := p.CommitSplit(raftlog.Position{Index: msg.Raft.Commit, Term: msg.Raft.LogTerm})
	if err != nil {
		s.fail(fmt.Errorf("region %d: %w", msg.RegionID, err))
		return
	}
	if pending {
		s.wake(p)
		s.enqueue(p)
	}
}
