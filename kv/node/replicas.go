// Replicas: the scheduler decides which stores have them, and the leader of a region changes them. Other stores notice that their
// replica was removed.
//
// A new replica is a learner, without a vote, until it has the data. So it doesn't count towards the quorum meanwhile.

package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tinykv/kv/raftstore/replica"
	"tinykv/kv/region"
	"tinykv/raft"
	"tinykv/scheduler/client"
)

// silentInterval is the time between two requests to the scheduler about peers without a leader.
const silentInterval = 3 * time.Second

// execute implements storage. Nothing else in this package changes members or leaders, or merges regions. It tries once: the
// scheduler repeats an order until it sees the result.
func (s *replicatedStore) execute(ctx context.Context, o client.Order) error {
	v := findView(s.Views(), o.RegionID)
	if v == nil || !v.Leads() || v.Region.Epoch != o.Epoch {
		return nil // the scheduler learns of the change from a heartbeat
	}
	rc := s.Context(v)
	switch o.Kind {
	case client.AddLearner:
		return s.ChangePeer(ctx, rc, raft.ConfChangeAddLearner, o.Peer)
	case client.Promote:
		if o.Demote != (region.Peer{}) {
			return s.ReplaceVoter(ctx, rc, o.Demote, o.Peer)
		}
		return s.ChangePeer(ctx, rc, raft.ConfChangeAddNode, o.Peer)
	case client.Remove:
		return s.ChangePeer(ctx, rc, raft.ConfChangeRemoveNode, o.Peer)
	case client.TransferLeader:
		return s.TransferLeader(ctx, o.RegionID, o.Peer.ID)
	case client.Merge:
		return s.MergeRegion(ctx, o.RegionID, o.Target)
	default:
		return fmt.Errorf("unknown order %v", o)
	}
}

// removeForgottenPeers asks the scheduler about regions whose peers on this store have long had no leader, until ctx ends. Such
// peers may have been removed, or their region merged, while the store was offline; then the store destroys them. Not every
// removed peer notices that it has no leader: it may hibernate, or lead without checking its quorum. So each round also asks
// about one other region, in rotation.
func (s *replicatedStore) removeForgottenPeers(ctx context.Context) {
	ticker := time.NewTicker(silentInterval)
	defer ticker.Stop()
	var last uint64 // the last region checked by the rotation
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		views := s.Views()
		next := slices.IndexFunc(views, func(v replica.View) bool { return v.Region.ID > last })
		last = 0
		if next >= 0 {
			last = views[next].Region.ID
		}
		for i, v := range views {
			if !v.Leaderless && i != next {
				continue
			}
			info, known, err := s.membership.scheduler.RegionByID(ctx, v.Region.ID)
			if err != nil {
				break // until the scheduler responds again
			}
			if known {
				s.ReportRegion(info.Region)
				continue
			}
			infos, err := s.membership.scheduler.ScanRegions(ctx, v.Region.Range, 0)
			if err != nil {
				break
			}
			var holders []region.Region
			for _, info := range infos {
				holders = append(holders, info.Region)
			}
			s.ReportUnknownRegion(v.Region.ID, holders)
		}
	}
}
